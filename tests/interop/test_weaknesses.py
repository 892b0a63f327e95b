"""Kafka's own weaknesses, as real clients meet them."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from harness import HERE, INSTALLED, TRIAL

NAME = "upgrade-after-downgrade"


@pytest.mark.parametrize(
    ("restart", "allow", "held", "code"),
    [([], [], 2, 0), (["--restart"], [], 3, 1), (["--restart"], ["--allow", NAME], 3, 0)],
)
def test_two_owners_are_named(restart: list[str], allow: list[str], held: int, code: int, tmp_path: Path) -> None:
    (tmp_path / "group.toml").write_text('duration = "60s"\ntopics = [{ name = "orders", partitions = 2 }]')
    program = [sys.executable, f"{HERE}/virtual/migration.py", *restart]
    command = [TRIAL, "run", "group.toml", "--exec", "--no-plots", *allow, "--", *program]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    output = done.stdout + done.stderr
    assert f"partitions held: {held}" in output
    assert (f"Kafka's weakness {NAME} showed in 1 trial" in output) == (held > 2), output
    assert done.returncode == code, output


def test_a_static_leader_misses_new_partitions_on_kafka_until_its_session_expires(tmp_path: Path) -> None:
    kafka = INSTALLED / "kafka-4.4.0"
    path = ":".join(map(str, [tmp_path, *kafka.glob("libs/kafka-clients-*.jar"), *kafka.glob("libs/slf4j-api-*.jar")]))
    javac = ["javac", "-Xlint:all,-classfile", "-Werror", "-cp", path, "-d", str(tmp_path)]
    subprocess.run([*javac, str(HERE / "weaknesses/StaticMember.java")], check=True)
    java = ["java", "-Xmx64m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", path, "StaticMember"]
    program = f'programs = [{{ name = "billing", command = {json.dumps(java)} }}]\n'
    (tmp_path / "static.toml").write_text(program + (HERE / "weaknesses/static-member.toml").read_text())

    command = [TRIAL, "confirm", "static.toml", "--exec", f"--kafka={kafka}", "--seed=0", "--no-plots", "--out=out"]
    environment = os.environ | {"XDG_CACHE_HOME": str(INSTALLED / "cache")}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    folder = tmp_path / "out/static/0"
    assert "Kafka version: 4.4.0" in (folder / "kafka.broker-1.log").read_text(), done.stderr
    log = "".join(log.read_text() for log in sorted(folder.glob("billing*.log")))
    lives = [re.findall(r"owns \d+ of \d+", life) for life in log.split("started")[1:]]
    assert lives == [["owns 3 of 3"], ["owns 3 of 6"], ["owns 6 of 6"]], log
