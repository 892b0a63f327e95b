"""Runs each of librdkafka's tests that uses a broker against a cluster of its own."""

import argparse
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from harness import HERE, INSTALLED, Server

SOURCE = INSTALLED / "librdkafka"
LEFT_OUT = {
    "0126": "contacts OAuth endpoints",
    "0139": "uses only librdkafka's mock cluster",
    "0150": "uses only librdkafka's mock cluster",
}
# Flags of tests that need no broker, that are run by hand, or that are known to fail with Kafka; and share groups.
NOT_APPLICABLE = re.compile(r"TEST_F_(LOCAL|MANUAL|KNOWN_ISSUE)\b|TEST_BRKVER\(4, 2")


@dataclass(frozen=True)
class Case:
    number: str
    scenario: str
    subtest: str = ""

    def __str__(self) -> str:
        return "-".join(filter(None, [self.number, self.scenario, self.subtest]))


def cases() -> list[Case]:
    table = (SOURCE / "tests/test.c").read_text().partition("struct test tests[] = {")[2].partition("{NULL}")[0]
    found = []
    for entry in table.split("_TEST(")[1:]:
        number = entry[:4]
        scenario = "noautocreate" if "noautocreate" in entry else "default"
        if number in LEFT_OUT or NOT_APPLICABLE.search(entry):
            continue
        if number == "0019":
            # Its other subtest connects to a fixed port, which is not one of ours.
            found.append(Case(number, scenario, "list_groups"))
        elif number == "0081":
            # A test ends at its first failure, so the admin APIs run one by one.
            names = re.findall(r"\bdo_test_(\w+)\(", (SOURCE / "tests/0081-admin.c").read_text())
            found += [Case(number, scenario, name) for name in names if name not in ("apis", "acls_count")]
        else:
            found.append(Case(number, scenario))
    return list(dict.fromkeys(found))


def run(case: Case, protocol: str, quick: bool) -> list[tuple[str, str]]:
    """Returns the name and the result of each test of the case."""
    folder = INSTALLED / "librdkafka-runs" / protocol / str(case)
    shutil.rmtree(folder, ignore_errors=True)
    log = folder / "test.log"
    cluster = "short-timers" if case.number == "0113" else case.scenario
    with Server(folder, HERE / f"librdkafka/{cluster}.toml") as server, log.open("w") as out:
        (folder / "test.conf").write_text(f"bootstrap.servers={server.bootstrap}\n")
        environment = {
            **os.environ,
            "BROKERS": server.bootstrap,
            "KAFKA_PATH": str(INSTALLED / "kafka-4.1.2"),
            "LD_LIBRARY_PATH": f"{SOURCE}/src:{SOURCE}/src-cpp",
            "RDKAFKA_TEST_CONF": str(folder / "test.conf"),
            "TEST_CONSUMER_GROUP_PROTOCOL": protocol,
            "TEST_KAFKA_VERSION": "4.1.2",
            "TESTS": case.number,
            **({"SUBTESTS": f"do_test_{case.subtest}:"} if case.subtest else {}),
        }
        command = ["./test-runner", "-L", "-K", "-p1", "-s", case.scenario, *(["-Q"] if quick else [])]
        runner = subprocess.run(command, cwd=SOURCE / "tests", env=environment, stdout=out, stderr=out, check=False)
        outcome = server.stop()

    text = log.read_text(errors="replace")
    rows = dict(re.findall(rf" ({case.number}\w+) +\| +(PASSED|FAILED) \|", text))
    if runner.returncode != 0 and "FAILED" not in rows.values():
        rows[case.number] = "FAILED"
    if case.subtest and f"[ do_test_{case.subtest}:" not in text and runner.returncode == 0:
        rows = {}
    results = [(f"{name} {case.subtest}".strip(), result) for name, result in rows.items()]
    results = results or [(f"{case.number} {case.subtest}".strip(), "SKIPPED")]
    if outcome.exit_code != 0:
        results.append((f"{case}: Trial exited with {outcome.exit_code}", "VERDICT"))
    for name, result in results:
        print(f"{result:8}{name}", flush=True)
    return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tests", nargs="*", help="numbers of tests, such as 0012 (default: all)")
    parser.add_argument("--group-protocol", choices=["classic", "consumer"], default="classic")
    parser.add_argument("--jobs", type=int, default=8, help="tests at once")
    parser.add_argument("--quick", action="store_true", help="the suite's quick mode: fewer subtests, less data")
    args = parser.parse_args()

    selected = [case for case in cases() if not args.tests or str(case).startswith(tuple(args.tests))]
    if not selected:
        parser.error("no such test")
    selected.sort(key=lambda case: case.number != "0113")  # It takes ten minutes.
    with ThreadPoolExecutor(args.jobs) as pool:
        results = pool.map(lambda case: run(case, args.group_protocol, args.quick), selected)
        counts = Counter(result for rows in results for _, result in rows)
    print(", ".join(f"{count} {result.lower()}" for result, count in counts.most_common()))
    print(f"logs: {INSTALLED / 'librdkafka-runs' / args.group_protocol}")
    return 1 if counts["FAILED"] or counts["VERDICT"] else 0


if __name__ == "__main__":
    sys.exit(main())
