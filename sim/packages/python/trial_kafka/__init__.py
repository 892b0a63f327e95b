"""A Kafka cluster for each test, with faults and a verdict. In pytest, ask for the `kafka` fixture."""

from ._cluster import Cluster, Fault
from ._server import BINARY, TrialError, Verdict

__all__ = ["BINARY", "Cluster", "Fault", "TrialError", "Verdict"]
