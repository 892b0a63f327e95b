"""The commands `trial` and `trial-ci`."""

import os
import sys
from pathlib import Path

from ._server import BINARY


def main() -> None:
    os.execv(BINARY, ["trial", *sys.argv[1:]])


def ci() -> None:
    script = Path(__file__).parent / "ci/hunt"
    if sys.argv[1:]:
        header = script.read_text().partition("\nset ")[0].splitlines()[1:]
        print("usage: HUNT_SCENARIOS=FILE trial-ci", *(line[2:] for line in header), sep="\n", file=sys.stderr)
        sys.exit(0 if sys.argv[1] in ("-h", "--help") else 64)
    os.environ.setdefault("TRIAL", str(BINARY))
    os.execvp("bash", ["bash", str(script)])


if __name__ == "__main__":
    main()
