"""From a service to its bug: `trial init --exec`, and `trial hunt --exec` on the file that it writes."""

import subprocess
import sys
import tomllib

import pytest

from bugs.hunts import COLLECTION, SCRIPTED, SERVICES
from harness import HERE, ROOT, TRIAL

BILLING = [sys.executable, ROOT / "scenarios/programs/python/billing.py"]


def trial(folder, *args, code=0):
    done = subprocess.run([TRIAL, *args], cwd=folder, capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


@pytest.mark.timeout(900)
def test_two_commands_find_an_early_commit(tmp_path):
    trial(tmp_path, "init", "--exec", "--", *BILLING, "--commit-early")
    scenario = tomllib.loads((tmp_path / "scenario.toml").read_text())
    assert scenario["pipelines"] == [
        {"input": "orders", "outputs": ["invoices"], "match": "json:order", "guarantee": "at-least-once"}
    ]
    hunt = ["hunt", "scenario.toml", "--exec", "--trials", "20", "--fail-fast", "--no-shrink", "--no-plots"]
    assert "and the output was never written" in trial(tmp_path, *hunt, code=1)


@pytest.mark.timeout(900)
def test_the_correct_service_survives_with_the_users_records(tmp_path):
    (tmp_path / "orders.jsonl").write_text('{"amount": 5, "order": "A-1"}\n{"amount": 7, "order": "B-2"}\n')
    trial(tmp_path, "init", "--exec", "--records", "orders.jsonl", "--", *BILLING)
    scenario = tomllib.loads((tmp_path / "scenario.toml").read_text())
    assert scenario["producers"][0]["values_file"] == "orders.jsonl"
    assert "took effect/tried" in trial(tmp_path, "hunt", "scenario.toml", "--exec", "--trials", "4", "--no-plots")


@pytest.mark.parametrize(
    ("bug", "finding"),
    [
        ("ledger-plain-insert", "received it again at"),
        ("outbox-delete-before-ack", "which the service accepted, has no output"),
        ("intake-ok-before-ack", "which the service accepted, has no output"),
        ("shipper-full-queue", "stopped sending for good"),
        ("batches-auto-resolve", "missing-output"),
        ("sales-separate-marker", "wrong-aggregate"),
        ("archiver-stale-buffer", "duplicate-output"),
        ("exporter-no-fsync", "never synced"),
        ("exporter-in-place", "had truncated `exporter-1.txt`"),
        ("dispatcher-implicit-accept", "it was accepted"),
        ("courier-no-release", "it was accepted"),
    ],
)
def test_a_bug_of_the_collection_is_found(bug, finding, tmp_path):
    hunt = ["hunt", COLLECTION / f"{bug}.toml", "--exec", "--trials", "10", "--fail-fast", "--no-shrink", "--no-plots"]
    assert finding in trial(tmp_path, *hunt, code=1)


@pytest.mark.parametrize("bug", SCRIPTED)
def test_a_scripted_fault_shows_the_bug(bug, tmp_path):
    assert "found as expected" in trial(tmp_path, "run", "--exec", COLLECTION / f"{bug}.toml", "--no-plots")


@pytest.mark.timeout(900)
@pytest.mark.parametrize("service", SERVICES)
def test_a_correct_form_survives_the_first_faults(service, tmp_path):
    printed = trial(tmp_path, "hunt", COLLECTION / f"{service}.toml", "--exec", "--trials", "1", "--no-plots")
    assert "took effect/tried" in printed


@pytest.mark.parametrize(("consumers", "code"), [("4", 0), ("8", 1)])
def test_a_consumer_for_each_batch_is_a_rebalance_storm(consumers, code, tmp_path):
    command = [sys.executable, f"{HERE}/virtual/rejoining.py", consumers]
    (tmp_path / "storm.toml").write_text(
        f"""duration = "30s"
        cluster.config = {{ "group.initial.rebalance.delay.ms" = 0, "offsets.topic.num.partitions" = 1 }}
        topics = [{{ name = "orders" }}]
        programs = [{{ name = "job", command = {command} }}]"""
    )
    printed = trial(tmp_path, "run", "storm.toml", "--exec", "--no-plots", code=code)
    assert ("rebalance-storm" in printed) == bool(code)
