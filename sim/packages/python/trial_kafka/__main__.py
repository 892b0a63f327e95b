"""The `trial` command."""

import os
import sys

from ._server import BINARY


def main() -> None:
    os.execv(BINARY, ["trial", *sys.argv[1:]])


if __name__ == "__main__":
    main()
