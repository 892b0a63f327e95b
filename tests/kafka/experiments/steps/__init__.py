"""The steps of scripts. tests/suites/experiments/steps has the same ones for simulated time."""

from . import clients, faults, groups, moves, partitions, quotas

__all__ = ["clients", "faults", "groups", "moves", "partitions", "quotas"]
