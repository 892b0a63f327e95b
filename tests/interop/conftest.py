import pytest

from harness import HERE, Server

# test_examples.py runs these in a process of their own, as a user would.
collect_ignore = ["examples"]


@pytest.fixture
def server(request, tmp_path):
    """A cluster with the topic `orders`. Trial must find nothing but what the test marks as `allowed`."""
    with Server(tmp_path, HERE / "cluster.toml") as server:
        yield server
        outcome = server.stop()
    allowed = tuple(check for mark in request.node.iter_markers("allowed") for check in mark.args)
    verdict = "allowed" if allowed else "pass"
    assert (outcome.exit_code, outcome.verdict, outcome.checks) == (0, verdict, allowed), outcome.output
