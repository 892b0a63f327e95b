"""Rows that disappear, orders that end in another store, late crashes, and the first sentence of a finding."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from harness import HERE, TRIAL

ROWS = "sqlite3 db 'SELECT id FROM orders'"


def by_command(command: str) -> str:
    return f'sink = {json.dumps("cd $TRIAL_STATE; " + command)}, match = "json:id"'


def run(
    folder: Path, habits: str, code: int, keys: str = "", pipeline: str = "", seconds: int = 8, id_prefix: str = ""
) -> str:
    command = [sys.executable, str(HERE / "virtual/storing.py"), *habits.split()]
    redis = 'depends_on = ["redis"]\n[[programs]]\nname = "redis"\ndatabase = { kind = "redis" }'
    (folder / "store.toml").write_text(f"""
duration = "{seconds}s"
time = "virtual"
cluster.config = {{ "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 }}
topics = [{{ name = "orders" }}, {{ name = "copies" }}]
producers = [{{ name = "shop", topic = "orders", rate = 2, value = '{{"id": {id_prefix}${{id}}}}' }}]
pipelines = [{{ input = "orders", {pipeline or by_command(ROWS)} }}]
{keys}
[[programs]]
name = "service"
command = {command}
restart = "on-failure"
ready = {{ request = "Fetch" }}
{redis if "notes" in habits else ""}
""")
    arguments = [TRIAL, "run", "--exec", "store.toml", "--no-plots", "--verbose"]
    done = subprocess.run(arguments, cwd=folder, capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    ("habits", "sink", "code", "message"),
    [
        ("purges", ROWS, 1, "orders.id lost the rows of"),
        ("purges", "sqlite3 db 'SELECT id FROM orders AS outbox'", 2, "it may be a cache"),
        ("", f"test -e stopped || {ROWS}", 2, "its command may need a running program"),
        ("", f"test ! -e stopped && {ROWS}", 0, "which exited with code 1"),
    ],
)
def test_no_later_reading_is_dropped_silently(tmp_path: Path, habits: str, sink: str, code: int, message: str) -> None:
    assert message in run(tmp_path, habits, code, pipeline=by_command(sink))


def test_no_name_earns_a_pass(tmp_path: Path) -> None:
    outbox = by_command("sqlite3 db 'SELECT id FROM orders AS outbox'")
    assert "only an assumption excuses" in run(tmp_path, "purges", 2, pipeline=outbox)
    run(tmp_path, "purges", 1, 'forbid = ["vanished-row"]', outbox)
    run(tmp_path, "purges", 1, pipeline=f"{outbox}, transient = false")
    stated = run(tmp_path, "purges", 0, 'forbid = ["vanished-row"]', f"{by_command(ROWS)}, transient = true")
    assert "assum" not in stated


def test_a_service_without_a_group_owes_its_outputs_once_it_is_idle(tmp_path: Path) -> None:
    assert "was idle until it was stopped" in run(tmp_path, "assigns stops-storing", 1, 'settle = "40s"')
    assert "is missing" not in run(tmp_path, "assigns dawdles", 2, 'settle = "40s"')


def test_a_loss_is_blamed_on_a_flush_only_if_its_row_was_there(tmp_path: Path) -> None:
    history = 'sink = { database = "redis", keys = "history" }, match = "json:id", output_match = "json:value.order_id"'
    kill = 'faults = [{ at = "6s", for = "1s", kill = "client service/1" }]'
    removed = run(tmp_path, "notes flushes", 1, kill, history, seconds=12)
    assert "removed with all earlier rows when service/1 sent FLUSHALL to redis/1" in removed
    assert "removed with" not in run(tmp_path, "notes flushes forgets-4", 1, "", history)

    # The rows were stored before their commits, so the crash did not find them uncommitted.
    run(tmp_path, "notes deletes", 1, kill, history, seconds=12)
    command = [TRIAL, "run", "--exec", "store.toml", "--no-plots", "--json"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True)
    steps = {finding["step"] for finding in json.loads(done.stdout.splitlines()[0])["identities"]}
    assert steps and "committed before its output" not in steps


def test_a_refusal_in_a_database_is_no_loss_but_a_mark_is(tmp_path: Path) -> None:
    printed = run(tmp_path, "notes skips-4 declines", 2)
    assert "1 ended as declined" in printed and "history in redis/1 as declined" in printed
    assert "in history in redis/1, as are inputs that succeeded" in run(tmp_path, "notes skips-4", 1)


def test_a_crash_is_late_only_without_a_recent_fault(tmp_path: Path) -> None:
    def keys(at: int) -> str:
        return f'forbid = ["late-failure"]\nfaults = [{{ at = "{at}s", for = "1s", pause = "client service/1" }}]'

    assert "long after any fault: it printed `RuntimeError: the" in run(tmp_path, "crashes", 1, keys(2), seconds=55)
    run(tmp_path, "crashes", 0, keys(35), seconds=55)
    assert '`forbid = ["late-failure"]` makes this a failure' in run(tmp_path, "crashes", 0, seconds=55)


def test_an_exit_at_the_timeout_of_a_lost_request_is_not_late(tmp_path: Path) -> None:
    drop = 'drop = { from = "client service/1", to = "all", api = "Produce" }'
    keys = f'forbid = ["late-failure"]\nfaults = [{{ at = "3s", for = "3s", {drop} }}]'
    run(tmp_path, "copies", 0, keys, seconds=65)
    scenario = tmp_path / "store.toml"
    scenario.write_text(scenario.read_text().replace("on-failure", "never"))
    command = [TRIAL, "run", "--exec", scenario, "--no-plots"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert "command-failed" in done.stdout + done.stderr


def test_the_first_sentence_does_not_blame_a_later_crash(tmp_path: Path) -> None:
    def first_sentence(habits: str) -> str:
        kill = 'faults = [{ at = "7s", for = "1s", kill = "client service/1" }]'
        printed = run(tmp_path, habits, 1, kill, seconds=14)
        return printed.split(" is missing from orders.id")[1].split(". ")[0]

    assert "the first records that service received after each start are missing" in first_sentence("skips-1")
    sentence = first_sentence("skips-4")
    assert "first records" not in sentence and "killed" not in sentence


def test_a_refusal_excuses_only_the_order_that_it_is_about(tmp_path: Path) -> None:
    def verdict(habits: str, code: int) -> str:
        pipeline = f'{by_command(ROWS)}, declined = ["declined"]'
        return run(tmp_path, f"notes declines mentions {habits}", code, pipeline=pipeline, id_prefix="10000000")

    assert "1 ended as declined" in verdict("skips-4", 0)
    assert "offset 2 of orders/0" in verdict("skips-3 skips-4", 1)
