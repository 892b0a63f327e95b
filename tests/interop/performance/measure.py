"""Time to ready, idle memory and producer throughput of `trial serve` and of Apache Kafka."""

import os
import re
import shutil
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from harness import INSTALLED, PATIENCE, Server, eventually

FOLDER = INSTALLED / "performance"
RECORDS = 1_000_000
ROUNDS = 3
CLUSTER_ID = "q1Sh-9_ISia_zwGINzRvyQ"
# The JIT compiler is not restricted: that would slow Kafka down.
JAVA = ["java", "-Xmx384m", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
JAVA += ["-cp", f"{INSTALLED}/kafka-4.1.2/libs/*"]


@dataclass(frozen=True)
class Cluster:
    bootstrap: str
    pids: list[int]
    started: float


@contextmanager
def trial() -> Iterator[Cluster]:
    started = time.monotonic()
    with Server(FOLDER / "trial") as server:
        yield Cluster(server.bootstrap, [server.process.pid], started)
        outcome = server.stop()
    if outcome.exit_code != 0:
        raise RuntimeError(outcome.output)


@contextmanager
def kafka() -> Iterator[Cluster]:
    with ExitStack() as stack:
        free = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(6)]
        addresses = [f"127.0.0.1:{listener.getsockname()[1]}" for listener in free]
    brokers, controllers = addresses[:3], addresses[3:]
    voters = ",".join(f"{node}@{address}" for node, address in enumerate(controllers, 1))
    configs = [FOLDER / f"kafka-{node}.properties" for node in (1, 2, 3)]
    for node, (config, broker, controller) in enumerate(zip(configs, brokers, controllers, strict=True), 1):
        config.write_text(
            f"process.roles=broker,controller\nnode.id={node}\ncontroller.quorum.voters={voters}\n"
            f"listeners=PLAINTEXT://{broker},CONTROLLER://{controller}\nadvertised.listeners=PLAINTEXT://{broker}\n"
            f"controller.listener.names=CONTROLLER\nlog.dirs={FOLDER}/data/{node}\n"
            "log.cleaner.dedupe.buffer.size=4194304\n"
        )
        storage = [*JAVA, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", str(config)]
        subprocess.run(storage, check=True, stdout=subprocess.DEVNULL)
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, FOLDER / "data")
        started, pids = time.monotonic(), []
        for config in configs:
            log = stack.enter_context(config.with_suffix(".log").open("w"))
            process = stack.enter_context(subprocess.Popen([*JAVA, "kafka.Kafka", str(config)], stdout=log, stderr=log))
            stack.callback(process.kill)
            pids.append(process.pid)
        yield Cluster(",".join(brokers), pids, started)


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
    config = {"bootstrap.servers": cluster.bootstrap, "reconnect.backoff.max.ms": "100", "log_level": "0"}
    admin = AdminClient(dict(config))

    def has_three_brokers() -> bool:
        try:
            return len(admin.list_topics(timeout=PATIENCE).brokers) == 3
        except KafkaException:
            return False

    eventually(has_three_brokers)
    ready = time.monotonic() - cluster.started
    time.sleep(10)
    memory = sum(map(resident_megabytes, cluster.pids))
    load = os.getloadavg()[0]
    admin.create_topics([NewTopic("load", 3, 3, config={"min.insync.replicas": "2"})])["load"].result()
    rates = [records_per_second(cluster) for _ in range(ROUNDS)]
    rounds = ", ".join(f"{rate:,.0f}" for rate in rates)
    return f"| {name} | {ready:.2f} s | {memory:,.0f} MB | {statistics.median(rates):,.0f} ({rounds}) | {load:.1f} |"


def main() -> None:
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir(parents=True)
    print("| | ready | idle memory | records/s: median (each round) | load average |\n|---|--:|--:|--:|--:|")
    for name, start in [("`trial serve`", trial), ("Kafka 4.1.2", kafka)]:
        with start() as cluster:
            print(measure(name, cluster), flush=True)


if __name__ == "__main__":
    main()
