"""sarama 1.38 and kafka-go 0.4.47, which use API versions that only Kafka 3.9 still has."""

import json
import subprocess
from pathlib import Path

import pytest

from harness import HERE, INSTALLED, TRIAL


def relay(out: Path, client: str, *flags: str) -> subprocess.CompletedProcess[str]:
    program = json.dumps([str(INSTALLED / "old-clients/relay"), client])
    command = [TRIAL, "run", "--exec", str(HERE / "old-clients/relay.toml"), f"--set=programs.relay.command={program}"]
    options = ["--json", "--no-plots", "--jobs=1", f"--out={out}", *flags]
    return subprocess.run([*command, *options], capture_output=True, text=True)


@pytest.mark.parametrize("client", ["sarama", "kafka-go"])
def test_it_creates_a_topic_produces_consumes_and_commits_under_faults(tmp_path: Path, client: str) -> None:
    done = relay(tmp_path, client, "--seeds=0..3")
    assert done.returncode == 0, done.stderr
    assert "a client asked for" not in done.stderr
    trials = [line for line in map(json.loads, done.stdout.splitlines()) if "digest" in line]
    assert len(trials) == 3
    for trial in trials:
        assert trial["faults_fired"] == 3
        assert trial["records_consumed"] > 100


@pytest.mark.parametrize(
    ("client", "version", "refused"),
    [("sarama", "4.1", "version 1 of OffsetCommit"), ("kafka-go", "4.4", "version 0 of CreateTopics")],
)
def test_kafka_4_refuses_it_and_names_the_way_out(tmp_path: Path, client: str, version: str, refused: str) -> None:
    done = relay(tmp_path, client, "--seed=0", f"--set=cluster.version={version}")
    assert done.returncode != 0
    assert f'{refused}, which Kafka 4 has removed; it needs `version = "3.9"`' in " ".join(done.stderr.split())
