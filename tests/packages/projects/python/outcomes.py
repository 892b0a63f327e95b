"""Every way in which a test can end. Its name says what becomes of its files."""

import unittest
from collections.abc import Iterator

import pytest

from trial_kafka import Cluster

pytestmark = pytest.mark.usefixtures("kafka")


@pytest.fixture(autouse=True)
def outlives_the_cluster(request: pytest.FixtureRequest) -> Iterator[None]:
    yield
    assert request.function is not test_kept_late_teardown


@pytest.fixture(params=["setup", "teardown"])
def broken(kafka: Cluster, request: pytest.FixtureRequest) -> Iterator[None]:
    assert request.param != "setup"
    yield
    assert request.param != "teardown"


def test_kept_late_teardown() -> None:
    pass


def test_kept_fixture(broken: None) -> None:
    pass


def test_kept_subtest(subtests: pytest.Subtests) -> None:
    with subtests.test():
        pytest.fail("on purpose")


@pytest.mark.xfail(strict=True)
def test_kept_unexpected_pass() -> None:
    pass


@pytest.mark.xfail
def test_removed_xfail() -> None:
    pytest.fail("on purpose")


def test_removed_skip() -> None:
    pytest.skip()


class Case(unittest.TestCase):
    def test_kept_unittest(self) -> None:
        self.fail()

    def test_kept_unittest_subtest(self) -> None:
        with self.subTest():
            self.fail()

    def test_removed_unittest_skip(self) -> None:
        self.skipTest("on purpose")

    @unittest.expectedFailure
    def test_removed_expected_failure(self) -> None:
        self.fail()
