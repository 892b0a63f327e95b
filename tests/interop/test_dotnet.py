"""An ASP.NET Core service in virtual time."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from harness import INSTALLED, TRIAL

COMMAND = [f"{INSTALLED}/dotnet/lib/dotnet/dotnet", f"{INSTALLED}/dotnet-service/bin/Orders/debug/Orders.dll"]
SCENARIO = f"""
duration = "8s"
seeds = "0..5"
programs = [{{ name = "api", command = {json.dumps(COMMAND)}, cores = CORES, ready = {{ port = 8080 }} }}]
requests = [{{ name = "checkout", url = "http://api:8080/orders", body = '{{"id": ${{id}}}}', rate = 2 }}]
faults = [{{ at = "3s", for = "1s", kill = "client api/1" }}]
"""


def sweep(scenario: Path, out: Path) -> list[tuple[str, str]]:
    """The digest and the service's output of each seed."""
    flags = ["--exec", "--json", "--no-plots", "--jobs", "1", "--out", str(out)]
    done = subprocess.run([TRIAL, "run", str(scenario), *flags], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert not re.search("warning: .*api/1", done.stderr)
    trials = [json.loads(line) for line in done.stdout.splitlines()]
    return [(trial["digest"], (out / f"orders/{trial['seed']}/api-1.log").read_text()) for trial in trials]


# With several cores, the runtime spins before it waits, and times those spins.
@pytest.mark.parametrize("cores", [1, 4])
def test_five_seeds_repeat(tmp_path: Path, cores: int) -> None:
    # The service watches its working directory, so the results go elsewhere.
    scenario = tmp_path / "project/orders.toml"
    scenario.parent.mkdir()
    scenario.write_text(SCENARIO.replace("CORES", str(cores)))
    first = sweep(scenario, tmp_path / "first")
    assert sweep(scenario, tmp_path / "second") == first
    assert len({output for _, output in first}) == 5
    for _, output in first:
        _, *lives = output.split("Now listening on: http://[::]:8080")
        assert [bool(re.search(r"order \d+: error 0,", life)) for life in lives] == [True, True], output
