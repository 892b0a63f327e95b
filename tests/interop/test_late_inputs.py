"""An input that arrives after the first reading of a sink is still owed its row."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness import HERE, TRIAL


@pytest.mark.parametrize(
    ("mode", "sink", "code", "message"),
    [
        ("stores", "cat rows", 0, "records of relayed reached"),
        ("loses", "cat rows", 1, "missing-output"),
        ("loses", "mkdir once && cat rows", 2, "after more inputs had arrived, its sink failed"),
    ],
)
def test_a_late_input_is_owed_its_row(tmp_path: Path, mode: str, sink: str, code: int, message: str) -> None:
    relay = [sys.executable, str(HERE / "virtual/late_relay.py"), mode]
    (tmp_path / "late.toml").write_text(f"""
duration = "5s"
settle = "90s"
time = "virtual"
topics = [{{ name = "orders", partitions = 1 }}, {{ name = "relayed", partitions = 1 }}]
producers = [{{ name = "shop", topic = "orders", rate = 10, value = "${{id}}" }}]
programs = [{{ name = "relay", command = {relay}, ready = {{ request = "Fetch" }} }}]
pipelines = [
    {{ input = "orders", outputs = ["relayed"], match = "value" }},
    {{ input = "relayed", sink = "cd $TRIAL_STATE; {sink}", match = "value" }},
]
""")
    command = [str(TRIAL), "run", "late.toml", "--exec", "--no-plots"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    assert message in done.stdout
