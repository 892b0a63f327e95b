"""Moves the findings of `run derived` with their programs, and replays them as `nobody` without user namespaces."""

import argparse
import json
import os
import pwd
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

from harness import INSTALLED, ROOT, TRIAL

HUNTS = INSTALLED / "bugs"
PATH = "/usr/local/bin:/usr/bin:/bin"


def shrunk(bug: str, time: str) -> Path:
    """`run` ends a hunt at its first violation, so the finding is usually shrunk here."""
    hunt = HUNTS / f"{bug}.derived"
    finding = min(hunt.glob("findings/**/*.toml"), default=None)
    if finding is None:
        sys.exit(f"{bug} has no finding: run `tests/interop/bugs/run derived {bug}` first")
    small = hunt / "shrunk.toml"
    if not small.exists():
        command = [TRIAL, "shrink", str(finding), "--exec", "--no-plots", f"--to={small}", f"--out={hunt}/shrink"]
        ran = subprocess.run([*command, f"--for={time}"], cwd=ROOT, capture_output=True, text=True)
        if not small.exists():
            sys.exit(ran.stdout + ran.stderr)
    return small


def copy_programs(clone: Path) -> None:
    for folder in ("scenarios/programs", "target/programs"):
        shutil.copytree(ROOT / folder, clone / folder, symlinks=True)
    (clone / ".git").mkdir()
    # A virtual environment names its interpreter, which may be private to its user. This one gets the system's.
    venv = clone / "target/programs/python"
    [library] = venv.glob("lib/python*")
    if python := shutil.which(library.name, path=PATH):
        shutil.rmtree(venv / "bin")
        subprocess.run([python, "-m", "venv", "--without-pip", venv], check=True)


def replay(home: Path, finding: Path, nearby: int) -> bool:
    nobody = pwd.getpwnam("nobody")
    ran = subprocess.run(
        ["./deny", "unshare", "./trial", "replay", finding, "--exec", "--quiet", "--json", f"--nearby={nearby}"],
        cwd=home,
        env={"PATH": f"{PATH}:{os.environ['PATH']}", "HOME": str(home), "USER": "nobody", "TZ": "Asia/Tokyo"},
        user=nobody.pw_uid,
        group=nobody.pw_gid,
        extra_groups=[],
        capture_output=True,
        text=True,
    )
    # Only the recorded signature gives this exit code.
    if ran.returncode != 1:
        print(f"{finding.stem}: exit code {ran.returncode}\n{ran.stderr}", flush=True)
        return False
    trial = json.loads(ran.stdout)
    signature = tomllib.loads(finding.read_text())["failure"]["signature"]
    result = "the same digest"
    if "nearby" in trial:
        own = "its seed and" if trial["signature"] == signature else "only"
        result = f"{own} {len(trial['nearby']['reproduced'])} of {nearby} nearby seeds"
    print(f"{finding.stem:30} {signature.partition(':')[0]:20} {result}", flush=True)
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", help="default: all that have a finding")
    parser.add_argument("--nearby", type=int, default=8)
    parser.add_argument("--shrink-for", default="2m", help="wall time for each finding")
    args = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("only root can run a replay as `nobody`")
    bugs = args.bugs or sorted(path.parent.stem for path in HUNTS.glob("*.derived/findings"))
    if not bugs:
        sys.exit("there are no findings: run `tests/interop/bugs/run derived` first")
    with tempfile.TemporaryDirectory(prefix="trial-moved-") as temporary:
        home = Path(temporary)
        regressions = home / "another clone/regressions"
        regressions.mkdir(parents=True)
        findings = [Path(shutil.copy(shrunk(bug, args.shrink_for), regressions / f"{bug}.toml")) for bug in bugs]
        copy_programs(regressions.parent)
        shutil.copy(TRIAL, home / "trial")
        subprocess.run(["cc", "-o", home / "deny", ROOT / "tests/suites/command/live/deny.c"], check=True)
        subprocess.run(["chown", "--recursive", "--no-dereference", "nobody:", home], check=True)
        count = sum(replay(home, finding, args.nearby) for finding in findings)
    print(f"{count} of {len(bugs)} findings fail the same check")
    sys.exit(count != len(bugs))


if __name__ == "__main__":
    main()
