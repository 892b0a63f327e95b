"""The pytest plugin: the `kafka` fixture, whose verdict is a part of the test's result."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from ._cluster import Cluster

_TEAR_DOWN = pytest.StashKey[Callable[[], None]]()
_HAS_PASSED = pytest.StashKey[bool]()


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
    request.node.stash[_HAS_PASSED] = False
    yield cluster
    try:
        cluster.close(test_failed=not request.node.stash[_HAS_PASSED])
    except AssertionError as verdict:
        raise pytest.fail.Exception(str(verdict), pytrace=False) from None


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
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Tears the cluster down early, after the fixtures that use it. Later, the test would already count as passed."""
    __tracebackhide__ = True
    yield
    if _TEAR_DOWN in item.stash:
        item.stash[_HAS_PASSED] = True
        item.stash[_TEAR_DOWN]()
