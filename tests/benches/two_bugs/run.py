#!/usr/bin/env python3
"""run.py BINARY FOLDER: in services with two bugs, does accepting one bug's findings hide the other?

FOLDER keeps the hunts. Those that it already has are only read again. Exits with 1 if a pair fails, if a service
without bugs has a finding, or if a hunt with accepted findings disagrees with the comparison.
"""

import json
import os
import shutil
import subprocess
import sys
import tomllib
from dataclasses import asdict, dataclass, replace
from pathlib import Path

HERE = Path(__file__).resolve().parent


@dataclass(frozen=True)
class Service:
    name: str
    faults: list[str]
    trials: int
    pairs: list[tuple[str, str]]


BILLING = Service(
    "billing",
    faults=["kill-before-output", "output-fails", "call-fails", "stop-in-batch", "new-partition"],
    trials=8,
    pairs=[
        ("latest", "early-commit"),
        ("early-commit", "ignored-delivery"),
        ("ignored-delivery", "swallowed-call"),
        ("swallowed-call", "dropped-at-stop"),
        ("dropped-at-stop", "early-commit"),
    ],
)
LEDGER = Service(
    "ledger",
    faults=["kill-before-commit", "call-fails", "backlog-fills-poll"],
    trials=6,
    pairs=[
        ("emptied-at-start", "swallowed-write"),
        ("plain-insert", "swallowed-write"),
        ("truncated-batch", "emptied-at-start"),
        ("leaked-connection", "plain-insert"),
        ("truncated-batch", "leaked-connection"),
    ],
)


@dataclass(frozen=True, order=True)
class Finding:
    check: str
    pipeline: str
    program: str
    step: str


@dataclass(frozen=True)
class Hunt:
    new: set[Finding]
    exit_code: int


def describe(findings: set[Finding]) -> str:
    return "; ".join(f"{finding.check} ({finding.step})" for finding in sorted(findings)) or "nothing"


def mechanisms(findings: set[Finding]) -> set[Finding]:
    """With `plain-insert`, the ledger writes with RPUSH instead of HSET, which renames the other bug's step."""
    return {replace(finding, step=finding.step.replace("RPUSH", "HSET")) for finding in findings}


def known_findings(accepted: set[Finding]) -> str:
    text = "version = 1\n"
    for finding in sorted(accepted):
        entry = {**asdict(finding), "reason": "planted"}
        text += "\n[[findings]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in entry.items() if value)
    return text


@dataclass(frozen=True)
class Bench:
    binary: str
    folder: Path

    def hunt(self, service: Service, *bugs: str, accepting: str | None = None) -> Hunt:
        """`accepting` names a bug. The findings that it has alone go into the hunt's known-findings.toml."""
        out = self.folder / service.name / ("+".join(bugs) or "correct")
        flags = []
        if accepting:
            out = out.with_name(f"{out.name}.accepting-{accepting}")
            known = out.with_name(f"{accepting}.known-findings.toml")
            known.write_text(known_findings(self.hunt(service, accepting).new))
            flags = [f"--known={known}"]
        exit_code = Path(f"{out}.exit-code")
        if not exit_code.exists():
            exit_code.write_text(str(self._run(service, bugs, out, flags)))
        [scenario] = json.loads((out / "summary.json").read_text())["scenarios"]
        new = {
            Finding(*(finding.get(key) or "" for key in ("check", "pipeline", "program", "step")))
            for finding in scenario["row"].get("findings", [])
            if finding["status"] == "new"
        }
        return Hunt(new, int(exit_code.read_text()))

    def _run(self, service: Service, bugs: tuple[str, ...], out: Path, flags: list[str]) -> int:
        scenario = HERE / f"{service.name}.toml"
        program = next(p for p in tomllib.loads(scenario.read_text())["programs"] if p["name"] == service.name)
        with_bugs = " --bug ".join([program["command"], *bugs])
        command = [self.binary, "hunt", str(scenario), "--exec", "--jobs=1", "--no-shrink", "--no-plots", *flags]
        command += [f"--trials={service.trials}", f"--only-faults={','.join(service.faults)}", f"--out={out}"]
        command += [f"--set=programs.{service.name}.command={json.dumps(with_bugs)}"]
        # A hunt would resume what an interrupted one has left.
        shutil.rmtree(out, ignore_errors=True)
        out.parent.mkdir(parents=True, exist_ok=True)
        with Path(f"{out}.log").open("w") as log:
            exit_code = subprocess.run(command, stdout=log, stderr=log, check=False).returncode
        if exit_code not in (0, 1, 2) or not (out / "summary.json").exists():
            sys.exit(f"a hunt exited with {exit_code}: see {out}.log")
        return exit_code

    def is_clean(self, service: Service) -> bool:
        correct = self.hunt(service)
        print(f"{service.name} without bugs: {describe(correct.new)}, exit code {correct.exit_code}", flush=True)
        return correct == Hunt(set(), 0)

    def passes(self, service: Service, a: str, b: str) -> bool:
        alone = {bug: self.hunt(service, bug).new for bug in (a, b)}
        both = self.hunt(service, a, b).new
        problems = [
            f"accepting {other} hides {bug}" if alone[bug] else f"{bug} alone is not found"
            for bug, other in ((a, b), (b, a))
            if not mechanisms(both - alone[other]) & mechanisms(alone[bug])
        ]
        verdict = f"FAIL, {' and '.join(problems)}" if problems else "pass"
        print(f"  {a} + {b}: {verdict}. Found {describe(both)}", flush=True)
        return not problems

    def agrees_with_known_findings(self, service: Service, a: str, b: str) -> bool:
        expected = self.hunt(service, a, b).new - self.hunt(service, a).new
        actual = self.hunt(service, a, b, accepting=a)
        agrees = actual == Hunt(expected, 1 if expected else 0)
        verdict = "as expected" if agrees else f"FAIL, expected {describe(expected)}"
        print(f"  {a} + {b}, accepting {a}: {describe(actual.new)} is new, exit code {actual.exit_code}, {verdict}")
        return agrees


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    bench = Bench(sys.argv[1], Path(sys.argv[2]).resolve())
    controls, pairs = [], []
    for service in (BILLING, LEDGER):
        controls.append(bench.is_clean(service))
        for bug in dict.fromkeys(bug for pair in service.pairs for bug in pair):
            print(f"  {bug} alone: {describe(bench.hunt(service, bug).new)}", flush=True)
        pairs += [bench.passes(service, *pair) for pair in service.pairs]
    controls.append(bench.agrees_with_known_findings(LEDGER, "plain-insert", "swallowed-write"))
    cpu = os.times().children_user + os.times().children_system
    print(f"{sum(pairs)} of {len(pairs)} pairs and {sum(controls)} of {len(controls)} controls pass, {cpu:.0f} CPU s")
    sys.exit(0 if all(pairs + controls) else 1)


if __name__ == "__main__":
    main()
