"""Kafka's own weaknesses, as real clients meet them."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness import HERE, TRIAL

NAME = "upgrade-after-downgrade"


@pytest.mark.parametrize(
    ("restart", "allow", "held", "code"),
    [([], [], 2, 0), (["--restart"], [], 3, 1), (["--restart"], ["--allow", NAME], 3, 0)],
)
def test_two_owners_are_named(restart: list[str], allow: list[str], held: int, code: int, tmp_path: Path) -> None:
    (tmp_path / "group.toml").write_text('duration = "60s"\ntopics = [{ name = "orders", partitions = 2 }]')
    program = [sys.executable, f"{HERE}/virtual/migration.py", *restart]
    command = [TRIAL, "exec", "group.toml", "--virtual-time", "--no-plots", *allow, "--", *program]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    output = done.stdout + done.stderr
    assert f"partitions held: {held}" in output
    assert (f"Kafka's weakness {NAME} showed in 1 trial" in output) == (held > 2), output
    assert done.returncode == code, output
