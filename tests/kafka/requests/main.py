"""Sends the same seeded requests to Apache Kafka and to `trial serve`. Other flags go to the `requests` program."""

import subprocess
import sys
import tomllib
from pathlib import Path

import differences
from cluster import KAFKA_VERSION, KAFKA_VERSIONS, MODEL_VERSION, OUTPUT, Kafka, Trial, rust_program

HERE = Path(__file__).resolve().parent
SHORT_SEQUENCES = 200
SUFFIX = "" if KAFKA_VERSIONS[0] == KAFKA_VERSION else f"-{MODEL_VERSION}"


def main() -> int:
    flags, others = differences.parser(__doc__).parse_known_args()
    if flags.short:
        others += ["--sequences", str(SHORT_SEQUENCES), "--share-sequences", "60", "--shrink", "1"]
    if flags.record:
        others += ["--record", str(HERE / f"responses{SUFFIX}.txt")]
    settings = tomllib.loads((HERE / f"cluster{SUFFIX}.toml").read_text())["cluster"]["config"]
    program = rust_program("requests")
    with (
        Kafka(OUTPUT / "requests/kafka", settings) as kafka,
        Trial(OUTPUT / "requests/trial", settings) as trial,
    ):
        servers = ["--kafka", kafka.bootstrap, "--trial", trial.bootstrap, "--release", KAFKA_VERSION]
        return subprocess.run([program, *servers, *others], cwd=HERE).returncode


if __name__ == "__main__":
    sys.exit(main())
