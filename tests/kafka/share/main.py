"""Runs experiments with the Java share consumer on Apache Kafka, and on Trial in virtual time."""

import json
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import differences
from cluster import KAFKA_HOME, KAFKA_VERSION, LIGHT_JVM, MODEL_VERSION, OUTPUT, Kafka
from differences import Difference
from harness import TRIAL

HERE = Path(__file__).resolve().parent
FOLDER = OUTPUT / "share"
OBSERVED = HERE / "observed.json"
CLUSTER = tomllib.loads((HERE / "cluster.toml").read_text())["cluster"]
FORMAT = 1
TOLERANCE = 0.15

Observations = dict[str, str | float]
"""What was seen, or the seconds that were measured."""


def compile_experiments() -> list[str]:
    """Returns the command that runs them. Without a logging binding the clients log nothing."""
    jars = [jar for name in ("kafka-clients", "slf4j-api") for jar in (KAFKA_HOME / "libs").glob(f"{name}-*.jar")]
    class_path = ":".join(map(str, [FOLDER, *jars]))
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir(parents=True)
    javac = ["javac", *(f"-J{option}" for option in LIGHT_JVM), "-Xlint:all", "-Werror", "-cp", class_path]
    subprocess.run([*javac, "-d", FOLDER, *HERE.glob("*.java")], check=True)
    return ["java", *LIGHT_JVM, "-cp", class_path, "Share"]


def parse(output: str) -> Observations:
    rows = (line.split("\t") for line in output.splitlines() if line.startswith(("see\t", "time\t")))
    return {name: float(value) if kind == "time" else value for kind, name, value in rows}


def on_kafka(command: list[str]) -> Observations:
    with Kafka(FOLDER / "kafka", CLUSTER["config"], CLUSTER["brokers"]) as kafka:
        environment = {**os.environ, "KAFKA_BOOTSTRAP_SERVERS": kafka.bootstrap}
        return parse(subprocess.check_output([*command, str(kafka.pids()[1])], env=environment, text=True))


def agree(kafka: str | float | None, trial: str | float | None) -> bool:
    if isinstance(kafka, float) and isinstance(trial, float):
        return abs(trial - kafka) <= TOLERANCE * kafka
    return kafka == trial


def main() -> int:
    flags = differences.parser(__doc__).parse_args()
    if CLUSTER["version"] != MODEL_VERSION:
        print(f"skipped: share groups need Kafka {CLUSTER['version']}")
        return 0
    command = compile_experiments()
    kafka = json.loads(OBSERVED.read_text())["observations"] if flags.short else on_kafka(command)
    if flags.record:
        stored = {"format": FORMAT, "kafka": KAFKA_VERSION, "observations": kafka}
        OBSERVED.write_text(json.dumps(stored, indent=1, sort_keys=True) + "\n")

    arguments = ["run", "--exec", "cluster.toml", "--seed=0", "--no-plots", f"--out={FOLDER / 'trial'}", "--", *command]
    done = subprocess.run([TRIAL, *arguments], cwd=HERE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    trial = parse(done.stdout)
    pairs = [Difference(name, kafka.get(name), trial.get(name)) for name in sorted(kafka | trial)]
    found = [pair for pair in pairs if not agree(kafka.get(pair.where), trial.get(pair.where))]
    if done.returncode != 0:
        found.append(Difference("verdict", "behaves so by design", done.stdout))
    print(f"compared {len(pairs)} observations")
    return differences.report(found)


if __name__ == "__main__":
    sys.exit(main())
