"""Trial's counts of records, compared with the logs of a real Java producer and consumer."""

import json
import re
import subprocess
from collections import Counter
from pathlib import Path

import pytest

from harness import HERE, INSTALLED, TRIAL

CLUSTER = """
duration = "60s"
cluster.version = "4.4"
topics = [{ name = "orders", partitions = 2, config = { "min.insync.replicas" = 2 } }]
"""
CUT_OFF = '{ at = "10s", for = "15s", partition = [["leader of orders/0"]] }'
NO_RESPONSES = '{ at = "10s", for = "5s", one_way = { from = "leader of orders/0", to = "client external" } }'

# For each anomaly: the fault, and the producer's settings.
CASES = {
    "lost": (CUT_OFF, ["acks=1"]),
    "duplicated": (NO_RESPONSES, ["enable.idempotence=false", "request.timeout.ms=3000"]),
    # New batches go to the new leader while the old one still holds earlier requests.
    "reordered": (CUT_OFF, ["enable.idempotence=false", "metadata.max.age.ms=1000"]),
}


def count(log: str) -> dict[str, int]:
    acked = {int(order) for order in re.findall(r"acked (\d+)", log)}
    reads = Counter((int(partition), int(order)) for partition, order in re.findall(r"read (\d+) (\d+)", log))
    highest: dict[int, int] = {}
    reordered = 0
    for partition, order in reads:
        highest[partition] = max(order, highest.get(partition, 0))
        reordered += order < highest[partition]
    return {
        "acknowledged": len(acked),
        "lost": len(acked - {order for _, order in reads}),
        "duplicated": sum(times > 1 for times in reads.values()),
        "reordered": reordered,
    }


@pytest.mark.parametrize("anomaly", CASES)
def test_the_counts_equal_those_of_the_java_clients(anomaly: str, tmp_path: Path) -> None:
    fault, settings = CASES[anomaly]
    libs = INSTALLED / "kafka-4.4.0/libs"
    path = ":".join(map(str, [tmp_path, *libs.glob("kafka-clients-*.jar"), *libs.glob("slf4j-api-*.jar")]))
    javac = ["javac", "-Xlint:all,-classfile", "-Werror", "-cp", path, "-d", str(tmp_path)]
    subprocess.run([*javac, str(HERE / "counts/Audit.java")], check=True)
    (tmp_path / "audit.toml").write_text(f"{CLUSTER}faults = [{fault}]\n")
    java = ["java", "-Xmx64m", "-XX:+UseSerialGC", "-cp", path, "Audit", *settings]
    flags = ["--seed=0", "--json", "--no-plots", "--out=out"]
    line = [TRIAL, "run", "--exec", "audit.toml", *flags, "--", *java]
    done = subprocess.run(line, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr

    own = count((tmp_path / "out/audit/0/command.log").read_text())
    assert own[anomaly] > 0, "the clients must see the anomaly themselves"
    counted = json.loads(done.stdout)["record_counts"]["topics"]["orders"]
    assert {name: counted[name] for name in own} == own
    assert counted["failed"] is None, "the wire does not show which sends failed"
