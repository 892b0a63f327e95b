"""Runs Kafka's Java client and Trial's model of it through the same situations."""

import json
import subprocess
import sys
from pathlib import Path

import differences
from cluster import KAFKA_HOME, LIGHT_JVM, OUTPUT, rust_program
from differences import Difference

HERE = Path(__file__).parent


def main() -> int:
    parser = differences.parser(__doc__)
    parser.add_argument("--only", action="append", default=[], help="run the situations whose names contain this")
    flags = parser.parse_args()

    # Without a logging binding the clients log nothing.
    jars = [jar for name in ("kafka-clients", "slf4j-api") for jar in (KAFKA_HOME / "libs").glob(f"{name}-*.jar")]
    classes = OUTPUT / "client"
    class_path = ":".join(map(str, [classes, *jars]))
    classes.mkdir(parents=True, exist_ok=True)
    javac = ["javac", "-Xlint:all", "-Werror", "-cp", class_path, "-d", str(classes)]
    subprocess.run([*javac, str(HERE / "Application.java")], check=True)

    command = [rust_program("java-client")]
    command += [f"--{flag}" for flag in ("short", "record") if getattr(flags, flag)]
    command += [f"--only={text}" for text in flags.only]
    command += ["--", "java", *LIGHT_JVM, "-cp", class_path, "Application"]
    found = subprocess.run(command, cwd=HERE, check=True, stdout=subprocess.PIPE, text=True).stdout
    return differences.report(Difference(**json.loads(line)) for line in found.splitlines())


if __name__ == "__main__":
    sys.exit(main())
