#!/usr/bin/env python3
"""Usage: http_load.py TRIAL. Compares the CPU time of `[[requests]]` with that of a load in Python.

Run it with a Python that has confluent-kafka. Exits with 1 if the built-in load costs more, or if ten times the
requests cost more than twelve times as much.
"""

import json
import resource
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
API = ROOT / "tests/interop/deployments/shop.py"
CUSTOMERS = ROOT / "scenarios/programs/orders/customers.py"
RUNS = 3
COUNT = 300
RATE = 2
"""The rate of customers.py."""


def scenario(seconds: int, source: str, load: str) -> str:
    return f"""
duration = "{seconds}s"
topics = [{{ name = "orders" }}]
programs = [{{ name = "api", command = {json.dumps([sys.executable, str(API), "8080"])}, ready = {{ port = 8080 }} }}]
pipelines = [{{ source = {source}, outputs = ["orders"], match = "json:id" }}]
{load}
"""


def scripted(count: int) -> str:
    command = json.dumps([sys.executable, str(CUSTOMERS), "${TRIAL_STATE}/accepted", str(count)])
    return scenario(count // RATE, '"cat $TRIAL_STATE/accepted"', f"command = {{ run = {command} }}")


def built_in(count: int, rate: int) -> str:
    load = """
[[requests]]
name = "customers"
url = "http://api:8080/orders"
body = '{"customer": "customer-${random}", "amount": ${random}, "items": ["tea", "cup"]}'
capture = { order = "body" }
"""
    return scenario(count // rate, '{ requests = "customers" }', f"{load}rate = {rate}")


def children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def cpu_seconds(count: int, text: str) -> float:
    """The cost of a whole trial, with its brokers and its API."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "load.toml")
        file.write_text(text)
        command = [sys.argv[1], "run", str(file), "--exec", "--seed=0", "--json", "--no-plots", f"--out={folder}/out"]
        before = children_cpu()
        done = subprocess.run(command, capture_output=True, text=True, check=True)
        assert f"{count:,} of {count:,}" in json.loads(done.stdout)["checked"]["text"], done.stdout
        return children_cpu() - before


def main() -> int:
    cases = {
        "customers.py": (COUNT, scripted(COUNT)),
        "built in": (COUNT, built_in(COUNT, RATE)),
        "built in, ten times as long": (10 * COUNT, built_in(10 * COUNT, RATE)),
        "built in, ten times the rate": (10 * COUNT, built_in(10 * COUNT, 10 * RATE)),
    }
    rounds = [[cpu_seconds(*case) for case in cases.values()] for _ in range(RUNS)]
    medians = [statistics.median(runs) for runs in zip(*rounds, strict=True)]
    for (name, (count, _)), seconds in zip(cases.items(), medians, strict=True):
        print(f"{name:30} {count:6,} requests {seconds:6.2f} CPU s")
    script, base, *tenfold = medians
    return int(base > script or max(tenfold) > 12 * base)


if __name__ == "__main__":
    sys.exit(main())
