"""Latency from the wire, compared with what a real producer measures itself."""

import json
import math
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from harness import HERE, INSTALLED, TRIAL

KAFKAJS = """
const { Kafka } = require("kafkajs");
const producer = new Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(",") }).producer();
producer.connect().then(async () => {
  for (let order = 0; order < 200; order++) {
    await producer.send({ topic: "orders", messages: [{ value: `order ${order}` }] });
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  await producer.disconnect();
});
"""


def run(out: Path, seed: int, code: int, *command: str) -> tuple[Any, str]:
    flags = [f"--seed={seed}", "--json", "--no-plots", f"--out={out}"]
    line = [TRIAL, "run", "--exec", str(HERE / "latency/cut-off.toml"), *flags, "--", *command]
    done = subprocess.run(line, capture_output=True, text=True)
    assert done.returncode == code, done.stderr
    return json.loads(done.stdout), (out / f"cut-off/{seed}/command.log").read_text()


@pytest.mark.parametrize("seed", range(2))
def test_an_outage_has_the_java_producers_own_percentiles(seed: int, tmp_path: Path) -> None:
    libs = INSTALLED / "kafka-4.4.0/libs"
    path = ":".join(map(str, [tmp_path, *libs.glob("kafka-clients-*.jar"), *libs.glob("slf4j-api-*.jar")]))
    javac = ["javac", "-Xlint:all,-classfile", "-Werror", "-cp", path, "-d", str(tmp_path)]
    subprocess.run([*javac, str(HERE / "latency/Shop.java")], check=True)
    result, output = run(tmp_path / "out", seed, 1, "java", "-Xmx64m", "-XX:+UseSerialGC", "-cp", path, "Shop")

    own = sorted(float(millis) for millis in re.findall(r"latency_ms (\S+)", output))
    publish = result["latencies"]["publish"]
    assert publish["count"] == len(own) == 30 * 45
    for percent in (95, 99):
        expected = own[math.ceil(len(own) * percent / 100) - 1]
        assert expected > 1000, "the outage must show in the producer's own figure"
        assert publish[f"p{percent}_ms"] == pytest.approx(expected, rel=0.2)
    assert result["verdict"] == "missed"


def test_a_client_that_stamps_each_request_meets_no_bound(tmp_path: Path) -> None:
    result, _ = run(tmp_path, 0, 2, "node", "-e", KAFKAJS)
    assert list(result["latencies"]) == ["request_to_ack"]
    assert result["measures"][0]["met"] is None
