import time

import pytest

from trial_kafka import TrialError

# These tests send no records, so their faults need not have an effect.
pytestmark = pytest.mark.trial(args=["--no-strict"])


def active(kafka):
    return [fault["name"] for fault in kafka.state()["faults"] if fault["active"]]


@pytest.mark.parametrize("method", ["kill", "pause", "power_loss", "isolate", "drop_responses"])
def test_a_fault_lasts_for_its_block_or_its_test(kafka, method):
    assert active(kafka) == []
    kafka.fault("stuck_disk broker 1")
    target = "Produce" if method == "drop_responses" else "broker 3"
    with getattr(kafka, method)(target):
        assert target in active(kafka)[1]
    assert len(active(kafka)) == 1


def test_a_series_ends_as_a_whole(kafka):
    with kafka.fault({"pause": "broker 2", "every": "200ms", "for": "100ms", "times": 1000}):
        pass
    healed = kafka.state()
    while (state := kafka.state())["time"] < healed["time"] + 0.3:
        time.sleep(0.1)
    assert len(state["faults"]) == len(healed["faults"])


def test_a_wrong_fault_is_explained(kafka):
    with pytest.raises(TrialError, match="did you mean `kill`"):
        kafka.fault("kil broker 1")


@pytest.fixture
def service(kafka):
    yield
    assert len(kafka.state()["brokers"]) == 3


def test_the_cluster_outlives_the_fixtures_that_use_it(service, kafka):
    assert kafka.environment["TRIAL_SEED"] == "0"
