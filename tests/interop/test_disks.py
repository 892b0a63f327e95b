"""Faults of the disks of real programs and of built-in databases."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from bugs.hunts import COLLECTION
from harness import HERE, TRIAL
from virtual.clients import BUILT, JAVA, QUIET, SOURCES

SINKS = {
    "append": r"sed -n 's/^<\([0-9]*\)>$/\1/p' $TRIAL_STATE/ids",
    "sqlite": "sqlite3 $TRIAL_STATE/ids 'SELECT id FROM ids'",
    "journal": r"""sed -n 's/^{"order": \([0-9]*\), .*}$/\1/p' $TRIAL_STATE/journal""",
}
SALES = f"include = {json.dumps(str(COLLECTION / 'sales.toml'))}\ndirectory = {json.dumps(str(COLLECTION))}\n"


def service(command: list[str], sink: str, *, loses_names: bool = False) -> str:
    return f"""include = {json.dumps(str(COLLECTION / "cluster.toml"))}
        workers = []
        pipelines = [{{ input = "orders", sink = {json.dumps(SINKS[sink])}, match = "json:order" }}]
        [[programs]]
        name = "sink"
        command = {json.dumps(command)}
        restart = "on-failure"
        ready = {{ request = "Fetch" }}
        loses_names = {json.dumps(loses_names)}
        """


def fault(at: int, keys: str, seconds: int = 1) -> str:
    return f'[[faults]]\nat = "{at}s"\nfor = "{seconds}s"\n{keys}\n'


def run(folder: Path, scenario: str, seeds: int, out: str = "out") -> tuple[list[Any], str]:
    """The result of each trial, and what Trial printed for people."""
    (folder / "disks.toml").write_text(scenario)
    command = [TRIAL, "run", "disks.toml", "--exec", "--seeds", f"0..{seeds}", "--json", "--no-plots", "--out", out]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    results = sorted(map(json.loads, done.stdout.splitlines()), key=lambda result: result["seed"])
    assert len(results) == seeds, done.stderr
    assert all(result["faults_fired"] == result["faults_planned"] for result in results), done.stderr
    return results, done.stderr


def all_pass(results: list[Any]) -> bool:
    return all(result["verdict"] in ("pass", "allowed") for result in results)


@pytest.mark.parametrize(
    ("store", "kind", "loses_names", "finding"),
    [
        ("append", "power_loss", False, "of `ids` (made at"),
        ("append", "kill", False, None),
        ("append fsync", "power_loss", True, None),
        ("append dsync", "power_loss", True, None),
        ("append fsync ignores-errors", "disk_full", False, "got ENOSPC"),
        ("append fsync", "disk_full", False, None),
        ("append fsync ignores-errors", "disk_error", False, "got EIO"),
        ("sqlite", "disk_error", False, None),
        ("sqlite", "power_loss", False, None),
        ("sqlite", "power_loss", True, "undid the removal of `ids-journal`"),
        ("sqlite synchronous=EXTRA", "power_loss", True, None),
        ("sqlite journal_mode=WAL", "power_loss", True, None),
    ],
)
def test_a_store_keeps_what_it_has_synced(
    store: str, kind: str, loses_names: bool, finding: str | None, tmp_path: Path
) -> None:
    args = store.split()
    scenario = service([sys.executable, f"{HERE}/disks/sink.py", *args], args[0], loses_names=loses_names)
    keys = f'{kind} = "client sink/1"\nwhen = "responses(OffsetCommit, sink/1) >= 1"'
    results, printed = run(tmp_path, scenario + "".join(fault(at, keys) for at in (1, 4, 7)), seeds=2)
    assert all_pass(results) == (finding is None), printed
    assert finding is None or finding in printed
    if finding and kind == "power_loss":
        assert '"power loss sink/1"' in next(tmp_path.rglob("record.json")).read_text()


@pytest.mark.parametrize("fsync", [True, False])
def test_postgresql_is_durable_unless_it_is_told_otherwise(fsync: bool, tmp_path: Path) -> None:
    args = "" if fsync else 'programs = [{ name = "postgres", database = { args = ["--fsync=off"] } }]\n'
    results, printed = run(tmp_path, SALES + args + fault(4, 'power_loss = "client postgres/1"'), seeds=2)
    assert all_pass(results) == fsync, printed
    assert fsync or "pg_wal" in printed


def build_journal(language: str, folder: Path) -> list[str]:
    if language == "go":
        build = ["go", "build", "-o", f"{folder}/journal", f"{HERE}/disks/journal.go"]
        subprocess.run(build, cwd=SOURCES / "go", check=True)
        return [f"{folder}/journal"]
    classpath = f"{folder}/classes:{BUILT}/java/*"
    javac = ["javac", "-Xlint:all,-classfile,-path", "-Werror", "-proc:none", "-cp", classpath]
    subprocess.run([*javac, "-d", f"{folder}/classes", f"{HERE}/disks/Journal.java"], check=True)
    return [*JAVA, classpath, QUIET, "Journal"]


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("language", "seeds"), [("python", 10), ("go", 10), ("java", 3)])
def test_seeds_repeat_with_disk_faults_and_stalls(language: str, seeds: int, tmp_path: Path) -> None:
    if language == "python":
        restarts = 'programs = [{ name = "postgres", restart = "on-failure" }]\n'
        scenario, consumer, store = SALES + restarts, "sales/1", "postgres/1"
    else:
        scenario, consumer, store = service(build_journal(language, tmp_path), "journal"), "sink/1", "sink/1"
    target = f'"client {store}"'
    faults = [
        fault(1, f'stall = {{ target = "client {consumer}", longest = "20ms" }}', seconds=14),
        fault(2, f"slow_disk = {{ target = {target}, factor = 20 }}"),
        fault(3, f"stuck_disk = {target}"),
        fault(5, f'power_loss = {target}\nwhen = "file_changes({store}) >= 1"'),
        fault(9, f"disk_full = {target}"),
        fault(12, f"disk_error = {target}"),
    ]

    def sweep(out: str) -> list[tuple[str, list[bytes]]]:
        results, printed = run(tmp_path, 'duration = "16s"\n' + scenario + "".join(faults), seeds, out)
        assert all_pass(results), printed
        return [(result["digest"], written(tmp_path / out / f"disks/{result['seed']}")) for result in results]

    first = sweep("first")
    assert first == sweep("second")
    assert len({digest for digest, _ in first}) == seeds


def written(trial: Path) -> list[bytes]:
    """What the programs of a trial have printed, and their files other than a database's."""
    paths = sorted([*trial.glob("*-1.log"), *filter(Path.is_file, trial.glob("state/*"))])
    assert len(paths) >= 2
    return [path.read_bytes() for path in paths]
