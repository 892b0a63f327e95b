"""Time to ready, idle memory and producer throughput of `trial serve` and of Apache Kafka."""

import os
import re
import statistics
import subprocess
import time
from pathlib import Path

from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from cluster import CLASS_PATH, Cluster, Kafka, Trial
from harness import INSTALLED

FOLDER = INSTALLED / "performance"
RECORDS = 1_000_000
ROUNDS = 3
# The JIT compiler is not restricted: that would slow Kafka down.
JVM = ["-Xmx384m", "-XX:+UseSerialGC"]
JAVA = ["java", *JVM, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", CLASS_PATH]


def resident_megabytes(pid: int) -> float:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6


def records_per_second(cluster: Cluster) -> float:
    arguments = f"--topic load --num-records {RECORDS} --record-size 100 --throughput -1 --producer-props acks=all"
    command = [*JAVA, "org.apache.kafka.tools.ProducerPerformance", *arguments.split()]
    output = subprocess.check_output([*command, f"bootstrap.servers={cluster.bootstrap}"], text=True)
    total = re.search(rf"^{RECORDS} records sent, ([\d.]+) records/sec.*99\.9th", output, re.MULTILINE)
    if total is None:
        raise RuntimeError(f"not all records were acknowledged:\n{output}")
    return float(total[1])


def measure(name: str, cluster: Cluster) -> str:
    ready = time.monotonic() - cluster.started
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    time.sleep(10)
    memory = sum(map(resident_megabytes, cluster.pids()))
    load = os.getloadavg()[0]
    admin.create_topics([NewTopic("load", 3, 3, config={"min.insync.replicas": "2"})])["load"].result()
    rates = [records_per_second(cluster) for _ in range(ROUNDS)]
    rounds = ", ".join(f"{rate:,.0f}" for rate in rates)
    return f"| {name} | {ready:.2f} s | {memory:,.0f} MB | {statistics.median(rates):,.0f} ({rounds}) | {load:.1f} |"


def main() -> None:
    print("| | ready | idle memory | records/s: median (each round) | load average |\n|---|--:|--:|--:|--:|")
    with Trial(FOLDER / "trial") as trial:
        print(measure("`trial serve`", trial), flush=True)
        outcome = trial.judge()
    if outcome.exit_code != 0:
        raise RuntimeError(outcome.output)
    with Kafka(FOLDER / "kafka", jvm=JVM) as kafka:
        print(measure("Kafka 4.1.2", kafka), flush=True)


if __name__ == "__main__":
    main()
