"""Runs Kafka's Java client and Trial's model of it through the same situations, in virtual time."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import differences
from cluster import KAFKA_HOME, KAFKA_VERSION, KAFKA_VERSIONS, LIGHT_JVM, OUTPUT, rust_program
from differences import Difference
from harness import TRIAL

HERE = Path(__file__).parent


def main() -> int:
    parser = differences.parser(__doc__)
    parser.add_argument("--only", action="append", default=[], help="run the situations whose names contain this")
    parser.add_argument("--seed", default="0", help="decides the order of Java's threads, and its jitter")
    flags = parser.parse_args()
    if KAFKA_VERSIONS[0] != KAFKA_VERSION:
        print(f"skipped: the model follows the client of {KAFKA_VERSIONS[0]}")
        return 0

    # Without a logging binding the clients log nothing.
    jars = [jar for name in ("kafka-clients", "slf4j-api") for jar in (KAFKA_HOME / "libs").glob(f"{name}-*.jar")]
    folder = OUTPUT / "client"
    class_path = ":".join(map(str, [folder, *jars]))
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    javac = ["javac", "-Xlint:all", "-Werror", "-cp", class_path, "-d", str(folder)]
    subprocess.run([*javac, str(HERE / "Application.java")], check=True)

    found = folder / "differences.jsonl"
    command = [rust_program("java-client"), f"--differences={found}"]
    command += [f"--{flag}" for flag in ("short", "record") if getattr(flags, flag)]
    command += [f"--only={text}" for text in flags.only]
    command += ["--", "java", *LIGHT_JVM, "-cp", class_path, "Application"]
    trial = [TRIAL, "run", "--exec", "virtual-time.toml", f"--seed={flags.seed}", "--no-plots"]
    trial.append(f"--out={folder / 'trial'}")
    done = subprocess.run([*trial, "--", *command], cwd=HERE, stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(done.stdout)
    return differences.report(Difference(**json.loads(line)) for line in found.read_text().splitlines())


if __name__ == "__main__":
    sys.exit(main())
