"""Compares drawn cells with their models, and shrinks those that disagree."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import model
import real
import stored
from drawn import Drawn
from outcomes import Outcome, describe, kinds, waits_agree
from programs import PROGRAMS
from situations import as_toml, inline

SEEDS = range(3)
FURTHER_SEEDS = range(3, 20)
"""A real producer sends at even intervals, so all its seeds may hit a moment that few seeds of the model do."""


@dataclass(frozen=True)
class Comparison:
    is_of_producer: bool
    library: list[Outcome]
    simulated: list[Outcome]
    """Empty if the model gave a false alarm or no result."""
    failure: str = ""
    further: tuple[Outcome, ...] = ()
    """More seeds of the model, if the first ones lack a grave harm that may only be rare."""

    @property
    def has_same_kinds(self) -> bool:
        return bool(self.simulated) and kinds(self.simulated) == kinds(self.library)

    @property
    def has_same_wait(self) -> bool:
        return bool(self.simulated) and waits_agree(self.library, self.simulated)

    @property
    def hides_harm(self) -> bool:
        """Whether the library loses records, fails sends or stalls, and the model neither does the same nor stalls.

        A lost log costs both sides records, so a loss in the model must not stand in for the library's failed sends.
        """
        library, simulated = set(kinds(self.library)), set(kinds([*self.simulated, *self.further]))
        graves = ({"lost", "stalled"}, {"failed", "stalled"} if self.is_of_producer else set())
        return bool(self.simulated) and any(grave & library and not grave & simulated for grave in graves)

    @property
    def differences(self) -> list[str]:
        found = {"KINDS": not self.has_same_kinds, "WAITS": not self.has_same_wait, "HIDDEN HARM": self.hides_harm}
        return [name for name, differs in found.items() if differs]

    def __str__(self) -> str:
        def side(seeds: list[Outcome]) -> str:
            return f"{describe(seeds)} ({'/'.join(f'{seed.wait:.1f}' for seed in seeds)})"

        return f"    real   {side(self.library)}\n    model  {self.failure or side(self.simulated)}"


def real_outcomes(cell: Drawn, folder: Path, is_fresh: bool) -> list[Outcome]:
    """Runs the seeds that are not stored, and stores them. With `is_fresh`, it runs all and stores none."""
    if is_fresh:
        return [real.run(cell, seed, folder / f"fresh/{cell}/{seed}") for seed in SEEDS]
    for seed in SEEDS:
        if str(seed) not in stored.current(cell):
            outcome = real.run(cell, seed, folder / f"real/{cell}/{seed}")
            stored.save(cell, seed, PROGRAMS[cell.library].version(), outcome)
    return stored.outcomes(cell)


def compared(cell: Drawn, folder: Path, is_fresh: bool) -> Comparison:
    library = real_outcomes(cell, folder, is_fresh)
    try:
        result = Comparison(not cell.tests_consumer, library, model.run(cell, folder / f"model/{cell}", SEEDS))
        if result.hides_harm:
            return replace(result, further=tuple(model.run(cell, folder / f"further/{cell}", FURTHER_SEEDS)))
        return result
    except model.NoResult as error:
        return Comparison(not cell.tests_consumer, library, [], str(error))


def compare(cells: list[Drawn], folder: Path, is_fresh: bool) -> bool:
    """The kinds must agree in 90 % of the cells and the waits in 85 %, and no model may hide harm."""
    results = []
    for cell in cells:
        results.append(result := compared(cell, folder, is_fresh))
        verdict = "DIFFER in " + ", ".join(result.differences) if result.differences else "agree"
        print(f"{cell.variant} {cell.library} {cell.title} {inline(cell.settings)}: {verdict}\n{result}", flush=True)
    same_kinds, same_waits = sum(r.has_same_kinds for r in results), sum(r.has_same_wait for r in results)
    hidden, failed = sum(r.hides_harm for r in results), sum(not r.simulated for r in results)
    print(f"of {len(results)} cells, {same_kinds} agree in their kinds, and {same_waits} in their waits")
    print(f"{sum(cell.loses_log for cell in cells)} cells have a lost log")
    print(f"{hidden} models hide a loss, failed sends or a stall, and {failed} give a false alarm or no result")
    return same_kinds >= 0.9 * len(results) and same_waits >= 0.85 * len(results) and not hidden and not failed


def simpler(cell: Drawn) -> Iterator[Drawn]:
    """The cell without one fault, one setting, its second member or its last partition."""
    for index in range(len(cell.scenario["faults"])):
        scenario = cell.scenario
        del scenario["faults"][index]
        yield replace(cell, content=scenario)
    for name in cell.settings:
        yield replace(cell, given={other: value for other, value in cell.settings.items() if other != name})
    scenario = cell.scenario
    if cell.tests_consumer and scenario["workers"][0].pop("count", 1) > 1:
        yield replace(cell, content=scenario)
    scenario = cell.scenario
    if scenario["topics"][0]["replicas"].pop() and scenario["topics"][0]["replicas"]:
        yield replace(cell, content=scenario)


def shrink(cell: Drawn, folder: Path) -> bool:
    """Writes the simplest scenario that still differs as the cell does. False if the cell agrees."""
    result = compared(cell, folder, is_fresh=False)
    if not (wanted := result.differences):
        print(f"{cell} agrees, so there is nothing to shrink")
        return False
    candidates = simpler(cell)
    while candidate := next(candidates, None):
        try:
            attempt = compared(candidate, folder, is_fresh=True)
        except RuntimeError:
            # The library refuses a part of its settings without the rest.
            continue
        if wanted[0] in attempt.differences:
            cell, result, candidates = candidate, attempt, simpler(candidate)
    path = folder / f"shrunk/{cell.library}-{cell.variant}.toml"
    path.parent.mkdir(parents=True, exist_ok=True)
    comment = "".join(f"# {line.strip()}\n" for line in str(result).splitlines())
    path.write_text(comment + as_toml(model.with_model(cell)))
    print(f"{result}\n{path}")
    return True
