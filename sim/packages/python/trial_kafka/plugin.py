"""The pytest plugin: the `kafka` fixture, whose verdict is a part of the test's result."""

from collections.abc import Callable, Generator, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from ._cluster import Cluster
from ._server import failure_message


@dataclass
class _Run:
    """One run of a test that has a cluster."""

    cluster: Cluster
    has_failed: bool = False
    verdict_error: BaseException | None = None
    is_verdict_shown: bool = False


_RUN = pytest.StashKey[_Run]()
_TEAR_DOWN = pytest.StashKey[Callable[[], None]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("trial_scenario", "the scenario file of the `kafka` fixture, relative to the rootdir")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "trial(scenario=None, args=()): the scenario file of the `kafka` fixture, relative to the test's file, "
        "and further flags of `trial serve`",
    )


@pytest.fixture
def kafka(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A cluster for this test alone. The test fails if Trial's checks find a violation."""
    __tracebackhide__ = True
    marker = request.node.get_closest_marker("trial")
    cluster = _start(request, *marker.args, **marker.kwargs) if marker else _start(request)
    request.node.stash[_RUN] = _Run(cluster)
    yield cluster
    cluster.stop()


def _start(request: pytest.FixtureRequest, scenario: str | Path | None = None, args: Sequence[str] = ()) -> Cluster:
    root = request.config.rootpath
    if scenario:
        scenario = request.path.parent / scenario
    elif default := request.config.getini("trial_scenario"):
        scenario = root / default
    return Cluster(scenario, args=args, runs=root / "trial-runs", name=request.node.name)


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object], request: Any) -> None:
    if getattr(fixturedef.func, "__module__", None) == __name__:
        request.node.stash[_TEAR_DOWN] = lambda: fixturedef.finish(request)


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Tears the cluster down early, after the fixtures that use it. Later, the test would already count as passed."""
    __tracebackhide__ = True
    yield
    run = item.stash.get(_RUN, None)
    if not run:
        return
    item.stash[_TEAR_DOWN]()
    verdict = run.cluster.stop()
    if verdict and not verdict.ok:
        run.verdict_error = pytest.fail.Exception(failure_message(verdict), pytrace=False)
        raise run.verdict_error


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Keeps the files of a failed test. Only reports tell: skips raise exceptions, but unittest and subtests do not."""
    report = yield
    run = item.stash.get(_RUN, None)
    if not run:
        return report
    if report.failed:
        run.has_failed = True
        run.is_verdict_shown |= call.excinfo is not None and call.excinfo.value is run.verdict_error
    if report.when == "setup" and report.failed and run.cluster._server:
        # After an error in the setup, pytest does not show the teardown's output.
        report.sections.append(("Captured stderr setup", f"Trial's files: {run.cluster._server.folder}"))
    if report.when == "teardown":
        del item.stash[_RUN]
        verdict = run.cluster.stop()
        if not run.has_failed:
            run.cluster._remove_files()
        elif verdict and not run.is_verdict_shown:
            report.sections.append(("Captured stderr teardown", verdict.text))
    return report
