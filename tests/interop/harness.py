"""Starts `trial serve`, injects faults and reads the verdict."""

import json
import os
import signal
import subprocess
import time
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Any, Self

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
INSTALLED = ROOT / "target/interop"
TRIAL = os.environ.get("TRIAL", str(ROOT / "target/release/trial"))
PATIENCE = 90
"""Seconds to wait for something that must happen. Generous, for loaded machines."""


def eventually[T](condition: Callable[[], T | None]) -> T:
    """Polls until the condition returns something true, and returns that."""
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"the condition was not met in {PATIENCE} s")
        time.sleep(0.1)
    return result


@dataclass(frozen=True)
class Outcome:
    exit_code: int
    output: str
    verdict: str | None = None
    checks: tuple[str, ...] = ()
    """The checks that found something."""
    violations: tuple[str, ...] = ()
    """Those of them whose finding the contract does not allow."""


class Server:
    """A `trial serve` on free loopback ports. Its files and its standard error go to `folder`."""

    def __init__(self, folder: Path, scenario: Path | None = None, *flags: str) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.out = folder / "out"
        self.log = folder / "trial.log"
        command = [TRIAL, "serve", *([str(scenario)] if scenario else []), "--port", "0", "--out", str(self.out)]
        with self.log.open("w") as log:
            self.process = subprocess.Popen([*command, *flags], stdout=subprocess.PIPE, stderr=log, text=True)
        assert self.process.stdout is not None
        key, _, self.bootstrap = self.process.stdout.readline().strip().partition("=")
        if key != "bootstrap.servers":
            self.process.kill()
            raise RuntimeError(f"trial serve did not start:\n{self.log.read_text()}")
        lines = self.log.read_text().splitlines()
        self.control = next(line.removeprefix("control=") for line in lines if line.startswith("control="))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        self.process.kill()
        self.process.wait()

    def path(self, name: str) -> Path:
        """The `ca` or the `credentials` of a scenario with `[security]`."""
        return Path(dict(line.partition("=")[::2] for line in self.log.read_text().splitlines())[name])

    def fault(self, fault: dict[str, Any]) -> int:
        """Injects a fault, given as the keys of a `[[faults]]` entry, and returns its id."""
        return int(self._call("/faults", fault)["injected"])

    def end(self, fault: int) -> None:
        self._call(f"/faults/{fault}", None, "DELETE")

    def state(self) -> Any:
        return self._call("/state", None)

    def heal(self) -> None:
        self._call("/heal", {})

    def leader(self, topic: str, partition: int) -> int | None:
        partitions = self.state()["partitions"]
        leaders: dict[tuple[str, int], int | None] = {(p["topic"], p["partition"]): p["leader"] for p in partitions}
        return leaders[topic, partition]

    def stop(self) -> Outcome:
        """Heals and judges, as Ctrl-C does."""
        self.process.send_signal(signal.SIGINT)
        stdout, _ = self.process.communicate(timeout=4 * PATIENCE)
        output = stdout + self.log.read_text()
        for path in self.out.glob("*/*/record.json"):
            record = json.loads(path.read_text())
            checks = tuple(finding["check"] for finding in record["findings"])
            violations = tuple(finding["check"] for finding in record["findings"] if finding["ruling"] == "violation")
            return Outcome(self.process.returncode, output, record["verdict"], checks, violations)
        return Outcome(self.process.returncode, output)

    def _call(self, path: str, body: dict[str, Any] | None, method: str | None = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.control + path, data, {"Content-Type": "application/json"}, method=method)
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(request, timeout=PATIENCE) as response:
            return json.load(response)
