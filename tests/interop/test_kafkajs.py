"""KafkaJS, which speaks old versions of the protocol."""

import json
import os
import subprocess

from harness import HERE, PATIENCE


def kafkajs(server, line):
    environment = {**os.environ, "KAFKA_BOOTSTRAP_SERVERS": server.bootstrap}
    command = ["node", HERE / "node/client.js", *line.split()]
    return json.loads(subprocess.check_output(command, env=environment, timeout=PATIENCE))


def orders(start, stop):
    return [[f"order-{n}", f"t-{n}"] for n in range(start, stop)]


def test_a_group_resumes_after_a_leader_kill(server):
    assert kafkajs(server, "produce 0 50") == 0
    assert kafkajs(server, "consume 50") == orders(0, 50)
    old_leader = server.leader("orders", 0)
    server.fault({"kill": "leader of orders/0"})
    assert kafkajs(server, "produce 50 50") == 50
    assert server.leader("orders", 0) != old_leader
    assert kafkajs(server, "consume 50") == orders(50, 100)


def test_admin_client(server):
    kafkajs(server, "produce 0 5")
    kafkajs(server, "consume 5")
    result = kafkajs(server, "admin")
    assert {row["partition"]: row["offset"] for row in result.pop("offsets")} == {0: "5", 1: "-1", 2: "-1"}
    assert result == {
        "created": [True, False],
        "brokers": [1, 2, 3],
        "configs": [["min.insync.replicas", "2"]],
        "groups": ["billing"],
    }
