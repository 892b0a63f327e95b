import subprocess
from dataclasses import dataclass

import pytest


@dataclass
class Cluster:
    bootstrap_servers: str
    control: str

    def fault(self, *args: str) -> None:
        subprocess.run(["trial", "fault", "--control", self.control, *args], check=True)


@pytest.fixture
def kafka(tmp_path):
    command = ["trial", "serve", "cluster.toml", "--port", "0", "--out", tmp_path]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as trial:
        try:
            printed = {}
            while "bootstrap.servers" not in printed:
                line = trial.stdout.readline()
                assert line, f"trial did not start: {printed}"
                key, _, printed[key] = line.strip().partition("=")
            yield Cluster(printed["bootstrap.servers"], printed["control"])
        finally:
            trial.terminate()  # Heals the cluster and runs the checks.
            verdict, _ = trial.communicate()
    assert trial.returncode == 0, verdict
