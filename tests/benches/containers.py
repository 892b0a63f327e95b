"""Checks that trials from unpacked images cost at most 1.25 times the CPU of the same programs on the host.

On an up-to-date Debian 12 host, both sides run the same builds of Python, PostgreSQL and the JVM.
"""

import json
import resource
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import HERE, ROOT, TRIAL

LIMIT = 1.25
PAIRS = 5
SCENARIOS = ROOT / "tests/containers/scenarios"
BUILT = ROOT / "target/programs"


def host_scenarios() -> dict[str, str]:
    """The counterpart of each scenario that uses images."""
    packages = next(BUILT.glob("python/lib/*/site-packages"))

    def variant(base: str, program: str, *command: str) -> str:
        return f"""
            include = {json.dumps(str(HERE / base))}
            directory = {json.dumps(str((HERE / base).parent))}
            time = "virtual"
            [[programs]]
            name = "{program}"
            command = {json.dumps(command)}
            env.PYTHONPATH = {json.dumps(str(packages))}
        """

    billing = ("virtual/faults.toml", "billing")
    return {
        "go": variant(*billing, f"{BUILT}/go/billing"),
        "python": variant(*billing, "/usr/bin/python3", f"{ROOT}/scenarios/programs/python/billing.py"),
        "postgres": variant("deployments/python-postgresql.toml", "service", "/usr/bin/python3", "service.py"),
        "java": variant(*billing, "java", "-Xmx128m", "-cp", f"{BUILT}/java:{BUILT}/java/*", "Billing"),
    }


def cpu_seconds(scenario: Path, seed: int) -> float:
    with tempfile.TemporaryDirectory() as out:
        command = [TRIAL, "run", "--exec", str(scenario), "--seed", str(seed), "--no-plots", "--out", out]
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        done = subprocess.run(command, capture_output=True, text=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if done.returncode != 0:
        sys.exit(f"{scenario} failed:\n{done.stdout}{done.stderr}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def compare(host: Path, images: Path) -> float:
    # The first pair fills the caches.
    _, *pairs = [(cpu_seconds(host, seed), cpu_seconds(images, seed)) for seed in range(PAIRS + 1)]
    ratio = statistics.median(from_images / on_host for on_host, from_images in pairs)
    on_host, from_images = map(statistics.median, zip(*pairs, strict=True))
    print(f"{host.stem:9} {on_host:.2f} s on the host, {from_images:.2f} s from images: {ratio:.2f} times", flush=True)
    return ratio


def main() -> None:
    ratios = []
    with tempfile.TemporaryDirectory() as folder:
        for name, text in host_scenarios().items():
            host = Path(folder, f"{name}.toml")
            host.write_text(text)
            ratios.append(compare(host, SCENARIOS / host.name))
    if max(ratios) > LIMIT:
        sys.exit(f"images cost more than {LIMIT} times as much")


if __name__ == "__main__":
    main()
