"""Uses everything that 0.11.0 offers. It only has to type-check: an error here means that a released API broke."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from trial_kafka import BINARY, Cluster, Fault, TrialError, Verdict


def start(path: str | Path, args: Sequence[str]) -> list[Cluster]:
    return [Cluster(), Cluster(None), Cluster(scenario=path, args=args, runs=path, name="test")]


def inspect(kafka: Cluster) -> tuple[Mapping[str, str], str, dict[str, Any]]:
    return kafka.environment, kafka.bootstrap_servers, kafka.state()


def inject(kafka: Cluster, fault: str | Mapping[str, object], target: str) -> list[Fault]:
    return [
        kafka.fault(fault=fault),
        kafka.kill(target=target),
        kafka.pause(target=target),
        kafka.power_loss(target=target),
        kafka.isolate(target=target),
        kafka.drop_responses(api="Produce"),
    ]


def end(kafka: Cluster, fault: Fault) -> Verdict | None:
    with kafka as cluster, fault as injected:
        injected.heal()
        cluster.heal()
    kafka.close()
    kafka.close(test_failed=True)
    return kafka.stop()


def read(verdict: Verdict) -> tuple[bool, str, Path | None, dict[str, Any]]:
    return verdict.ok, verdict.text, verdict.report, verdict.result


def others() -> tuple[Path, Exception, Verdict]:
    return BINARY, TrialError("refused"), Verdict(ok=True, text="", report=None, result={})
