"""A finding is identified by how its records went wrong, whichever fault came before."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

from harness import HERE, TRIAL

BLOCKED = '{ at = "4s", for = "4s", drop = { from = "client service/1", to = "all", api = "Produce" } }'
FAILOVER = '{ at = "2s", for = "1s", stop = "leader of orders/0" }'


def run(folder: Path, habits: str, faults: str = "", load: str = "rate = 4", keys: str = "") -> dict[str, Any]:
    command = [sys.executable, str(HERE / "findings/forwarder.py"), *habits.split()]
    (folder / "shop.toml").write_text(f"""
duration = "12s"
time = "virtual"
cluster.config = {{ "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 }}
topics = [{{ name = "orders" }}, {{ name = "invoices" }}, {{ name = "statuses" }}]
producers = [{{ name = "shop", topic = "orders", value = '{{"id": ${{id}}}}', {load} }}]
pipelines = [{{ input = "orders", outputs = ["invoices"], match = "json:id", declined = ["CANCELLED"] }}]
programs = [{{ name = "service", command = {command}, ready = {{ request = "Fetch" }} }}]
faults = [{faults}]
{keys}
""")
    return execute(folder)


def copy(folder: Path, pipeline: str, *programs: str, faults: str = "") -> dict[str, Any]:
    commands = [[sys.executable, str(HERE / "findings/copier.py"), *habits.split()] for habits in programs]
    tables = [f'{{ name = "p{index}", command = {command} }}' for index, command in enumerate(commands)]
    (folder / "shop.toml").write_text(f"""
duration = "12s"
time = "virtual"
cluster.config = {{ "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 }}
topics = [{{ name = "orders" }}, {{ name = "invoices" }}, {{ name = "statuses" }}]
pipelines = [{{ input = "orders", {pipeline} }}]
programs = [{", ".join(tables)}]
faults = [{faults}]

[[producers]]
name = "shop"
topic = "orders"
rate = 4
keys = {{ distribution = "uniform", count = 2 }}
value = '{{"id": ${{id}}}}'
""")
    return execute(folder)


def execute(folder: Path, *flags: str) -> dict[str, Any]:
    arguments = ["run", "--exec", "shop.toml", "--no-plots", "--json", *flags]
    done = subprocess.run([TRIAL, *arguments], cwd=folder, capture_output=True, text=True)
    return json.loads(done.stdout.splitlines()[-1])


def steps(trial: dict[str, Any]) -> set[str]:
    return {finding["step"] for finding in trial.get("identities", [])}


def test_a_send_that_was_retried_is_not_blamed_for_a_dropped_backlog(tmp_path: Path) -> None:
    truncated = run(tmp_path, "truncates", BLOCKED, "rate = 40")
    assert steps(truncated) == {"backlog"}
    assert "in a backlog, never sent its output" in truncated["evidence"]
    assert steps(run(tmp_path, "gives-up", BLOCKED, "rate = 40")) == {"Produce failed"}


def test_a_stall_is_named_for_what_the_program_does(tmp_path: Path) -> None:
    for fault in (BLOCKED, FAILOVER):
        trial = run(tmp_path, "hangs-at-20", fault)
        assert steps(trial) == {"fetches without processing"}
        assert "service/1 goes on fetching" in trial["evidence"]


def test_a_status_that_was_replaced_excuses_nothing(tmp_path: Path) -> None:
    assert run(tmp_path, "cancels-5")["verdict"] == "pass"
    reopened = run(tmp_path, "cancels-5 reopens")
    assert reopened["verdict"] == "violation"
    assert "which a later record replaced" in reopened["evidence"]


def test_only_a_certain_loss_ends_the_wait_for_a_silent_program(tmp_path: Path) -> None:
    patient = 'settle = "20m"'
    lost = run(tmp_path, "drops-5 hangs-at-20", keys=patient)
    assert lost["verdict"] == "violation"
    assert lost["sim_seconds"] < 150
    rested = run(tmp_path, "rests-at-20", keys=patient)
    assert rested["verdict"] == "pass"
    assert rested["sim_seconds"] > 150


def test_an_early_result_does_not_stand_for_inputs_that_were_never_received(tmp_path: Path) -> None:
    merging = 'outputs = ["invoices"], match = "key", merges = true'
    assert copy(tmp_path, merging, "no-group")["verdict"] == "pass"
    for habit in ("pauses-at-15", "seeks-at-15"):
        stuck = copy(tmp_path, merging, f"no-group {habit}")
        assert stuck["verdict"] == "inconclusive"
        assert "not consumed" in stuck["evidence"]


def test_the_commits_of_another_reader_do_not_count_for_a_service_without_a_group(tmp_path: Path) -> None:
    lossy = 'outputs = ["invoices"], match = "json:id", guarantee = "at-most-once"'
    assert copy(tmp_path, lossy, "no-group", "audits")["verdict"] == "pass"
    paused = copy(tmp_path, lossy, "no-group pauses-at-15", "audits")
    assert paused["signature"].startswith("stalled-consumer")
    assert "p1/1" not in paused["evidence"].split(". ")[0]


def test_a_file_that_is_emptied_at_a_start_is_not_taken_for_an_early_commit(tmp_path: Path) -> None:
    sink = """match = "json:id", sink = "cat $TRIAL_STATE/booked.txt" """
    kill = '{ at = "6s", when = "requests(OffsetCommit, p0/1) >= 1", delay = "50ms", for = "1s", kill = "client p0/1" }'
    assert steps(copy(tmp_path, sink, "writes-file commits-early", faults=kill)) == {"committed before its output"}
    assert steps(copy(tmp_path, sink, "writes-file empties-file", faults=kill)) == {"crash"}


def test_results_that_end_for_good_are_not_taken_for_a_dropped_input(tmp_path: Path) -> None:
    assert steps(run(tmp_path, "tires")) == {"stopped writing, without a fault"}
    assert steps(run(tmp_path, "drops-20")) == {"no step failed, without a fault"}


def test_a_fault_at_another_time_does_not_explain_the_end_of_the_results(tmp_path: Path) -> None:
    earlier = '{ at = "1s", for = "100ms", slow_disk = { target = "broker 1", factor = 2 } }'
    assert steps(run(tmp_path, "tires", earlier)) == {"stopped writing"}
    later = '{ at = "10s", for = "200ms", pause = "broker 1" }'
    assert steps(run(tmp_path, "tires", later)) <= {"stopped writing", "stopped writing, without a fault"}


def test_a_stall_names_the_heartbeats_that_fail(tmp_path: Path) -> None:
    command = [sys.executable, str(HERE / "findings/outcast.py")]
    programs = f"programs.service.command={json.dumps(command)}"
    run(tmp_path, "")
    first_sentence = execute(tmp_path, "--set", programs)["evidence"].split(". ")[0]
    assert "service/1's heartbeats fail" in first_sentence
    assert "never joins its group again" in first_sentence


def test_at_most_once_is_not_tested_without_any_output(tmp_path: Path) -> None:
    lossy = 'outputs = ["invoices"], match = "json:id", guarantee = "at-most-once"'
    assert copy(tmp_path, lossy, "audits")["verdict"] == "inconclusive"
    assert copy(tmp_path, lossy, "copies")["verdict"] == "pass"
