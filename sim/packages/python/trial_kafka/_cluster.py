"""A cluster, and the client of its control endpoint."""

import json
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from ._server import Server, TrialError, Verdict, failure_message


class Fault:
    """An injected fault. As a context manager, it ends with the block."""

    def __init__(self, ids: range, heal: Callable[[int], object]) -> None:
        self._ids, self._heal = list(ids), heal

    def heal(self) -> None:
        """Ends the fault. A killed broker begins to restart."""
        while self._ids:
            self._heal(self._ids.pop())

    def __enter__(self) -> Fault:
        return self

    def __exit__(self, *_: object) -> None:
        self.heal()


class Cluster:
    """Starts a cluster on free ports. As a context manager, it raises AssertionError if the verdict is bad.

    `args` are further flags of `trial serve`. Its files go to a new folder below `runs`, called after `name`.
    Inside `run --exec` it uses that trial's cluster instead, and the run gives the verdict.
    """

    environment: Mapping[str, str]
    """The variables that `run --exec` gives a program, such as `KAFKA_BOOTSTRAP_SERVERS`."""

    def __init__(
        self,
        scenario: str | Path | None = None,
        *,
        args: Sequence[str] = (),
        runs: str | Path = "trial-runs",
        name: str = "test",
    ) -> None:
        file = [] if scenario is None else ["--", str(scenario)]
        self._server = None if "TRIAL_PROGRAM" in os.environ else Server([*args, *file], Path(runs), name)
        self._faults: list[Fault] = []
        self._is_stopped = False
        self.environment = self._server.environment if self._server else dict(os.environ)

    @property
    def bootstrap_servers(self) -> str:
        """The value of a client's `bootstrap.servers`."""
        return self.environment["KAFKA_BOOTSTRAP_SERVERS"]

    def fault(self, fault: str | Mapping[str, object]) -> Fault:
        """Injects any fault: `"wipe broker 2 for 5s"`, or the keys of a `[[faults]]` entry."""
        state = self._call("POST", "/faults", {"fault": fault} if isinstance(fault, str) else dict(fault))
        self._faults.append(Fault(range(state["injected"], state["next_fault"]), self._heal))
        return self._faults[-1]

    def kill(self, target: str) -> Fault:
        """Kills a node, such as `"leader of orders/0"` or `"broker 2"`."""
        return self.fault({"kill": target})

    def pause(self, target: str) -> Fault:
        """Freezes a node, as a long garbage collection does."""
        return self.fault({"pause": target})

    def power_loss(self, target: str) -> Fault:
        """Cuts a node's power, which may lose what it has not flushed."""
        return self.fault({"power_loss": target})

    def isolate(self, target: str) -> Fault:
        """Cuts a node off from the other brokers and controllers."""
        return self.fault({"partition": [[target]]})

    def drop_responses(self, api: str) -> Fault:
        """Applies the clients' requests of an API, such as `"Produce"`, and loses the responses."""
        return self.fault({"drop": {"from": "all", "to": "client external", "api": api, "response": True}})

    def heal(self) -> None:
        """Ends the faults that were injected through this object."""
        while self._faults:
            self._faults.pop().heal()

    def state(self) -> dict[str, Any]:
        """The `brokers`, `partitions` (with leader and ISR), `controller` and `faults`."""
        return self._call("GET", "/state")

    def stop(self) -> Verdict | None:
        """Heals and stops the cluster, and runs the checks. Inside `run --exec` it only heals, and returns None."""
        if not self._server:
            self.heal()
        self._is_stopped = True
        return self._server.stop() if self._server else None

    def close(self, *, test_failed: bool = False) -> None:
        """Stops the cluster, and raises AssertionError if the verdict is bad. Removes its files if nothing failed.

        After a failed test the verdict is printed instead, so that it does not hide the test's own error.
        """
        __tracebackhide__ = True
        verdict = self.stop()
        if not verdict:
            return
        if test_failed:
            print(verdict.text, file=sys.stderr)
        elif verdict.ok:
            self._remove_files()
        else:
            raise AssertionError(failure_message(verdict))

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        self.close(test_failed=error is not None)

    def _remove_files(self) -> None:
        if self._server:
            self._server.remove_files()

    def _heal(self, fault: int) -> None:
        if not self._is_stopped:
            self._call("DELETE", f"/faults/{fault}")

    def _call(self, method: str, path: str, body: object = None) -> dict[str, Any]:
        # By now its port may belong to another test's cluster.
        if self._is_stopped:
            raise TrialError("the cluster has stopped")
        # Unlike urllib, this never goes through a proxy.
        with closing(HTTPConnection(urlsplit(self.environment["TRIAL_CONTROL"]).netloc, timeout=60)) as connection:
            content = None if body is None else json.dumps(body)
            connection.request(method, path, content, {"Content-Type": "application/json"})
            state: dict[str, Any] = json.load(connection.getresponse())
        if "error" in state:
            raise TrialError(state["error"])
        return state
