"""A `trial serve --managed` process, and its verdict."""

import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

BINARY = Path(__file__).parent / "bin/trial"


class TrialError(Exception):
    """Trial did not start, or refused a request."""


@dataclass(frozen=True)
class Verdict:
    """What Trial's checks made of a cluster's traffic."""

    ok: bool
    """Whether the trial came out as its scenario expects."""
    text: str
    """What Trial printed, with the findings and the report's path."""
    report: Path | None
    """The HTML report, if one was written."""
    result: dict[str, Any] = field(repr=False)
    """The line of `--json`, with `verdict` and `findings`. It is empty if the trial was not judged."""


def failure_message(verdict: Verdict) -> str:
    # A trial that passed its checks fails a test if a requirement was not checked.
    word = "inconclusive" if verdict.result.get("as_expected") else verdict.result.get("verdict", "error")
    return f"Trial's verdict: {word}\n{verdict.text}"


class Server:
    def __init__(self, arguments: Iterable[str], runs: Path, name: str) -> None:
        runs.mkdir(parents=True, exist_ok=True)
        prefix = re.sub(r"[^A-Za-z0-9]+", "-", name)[:80].strip("-") + "-"
        self.folder = Path(tempfile.mkdtemp(prefix=prefix, dir=runs.absolute()))
        self._log = self.folder / "serve.log"
        self._verdict: Verdict | None = None
        command = [str(BINARY), "serve", "--managed", "--json", "--no-plots", "--port=0", f"--out={self.folder}"]
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [*command, *arguments], bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log
            )
        announcement = _next_object(self._process.stdout or [])
        if "environment" not in announcement:
            text = self.stop().text
            self.remove_files()
            raise TrialError(f"Trial did not start:\n{text}")
        self.environment: dict[str, str] = announcement["environment"]
        self.environment.update({name: os.environ[name] for name in announcement.get("inherited", [])})

    def stop(self) -> Verdict:
        if self._verdict is None:
            # Closing the pipe would not do if a forked child holds a copy of it.
            output, _ = self._process.communicate(b"\n")
            code = self._process.returncode
            text = self._log.read_text("utf-8", "replace") + (f"trial serve exited with {code}" if code else "")
            report = next(self.folder.rglob("report.html"), None)
            self._verdict = Verdict(code == 0, text, report, _next_object(output.splitlines()))
        return self._verdict

    def remove_files(self) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)


def _next_object(lines: Iterable[bytes]) -> dict[str, Any]:
    return next((json.loads(line) for line in lines if line.startswith(b"{")), {})
