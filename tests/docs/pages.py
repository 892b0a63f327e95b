"""Follows a page as a reader would. The line that opens a code block says what to do with it:

    ```toml file=PATH        write the file
    ```toml append=PATH      add to the file
    ```diff patch=PATH       apply one hunk
    ```console exit=N        run each `$ command`, and compare its output; the last exits with N (default 0)
    ```text command="..."    compare with the output of a command that the block does not show
    ```console from=PAGE     run nothing: the block is an excerpt of a page that is tested

Shown output may leave lines out, but must keep their order. Within a line, `…` stands for any text.
"""

import re
import shlex
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A run's folder, and the wall time that follows the simulated time in the table of verdicts.
WALL_CLOCK = re.compile(r"\d{4}-\d\d-\d\dT[\d-]+Z|(?<=\d s) [\d.]+ (s|min)$")
# Real programs get another schedule on another machine, and with it other times, offsets and counts.
NUMBERS = re.compile(r"\b\d+([.,]\d+)*\b")


@dataclass
class Block:
    language: str
    attributes: dict[str, str]
    text: str


def blocks(page: str) -> Iterator[Block]:
    for language, words, text in re.findall(r"(?ms)^```(\w*)([^\n]*)\n(.*?)^```$", (ROOT / page).read_text()):
        yield Block(language, dict(word.split("=", 1) for word in shlex.split(words)), text)


def first_missing_line(shown: str, printed: str, varying: re.Pattern[str] = WALL_CLOCK) -> str | None:
    def normalize(line: str) -> str:
        return varying.sub("#", " ".join(line.split()))

    remaining = map(normalize, printed.splitlines())
    for line in shown.splitlines():
        pattern = ".*".join(map(re.escape, normalize(line).split("…")))
        if line.strip("… ") and not any(re.fullmatch(pattern, candidate) for candidate in remaining):
            return line
    return None


def patch(file: Path, hunk: str) -> None:
    lines = hunk.splitlines(keepends=True)
    old = "".join(line[1:] for line in lines if line[0] != "+")
    new = "".join(line[1:] for line in lines if line[0] != "-")
    text = file.read_text()
    assert text.count(old) == 1, f"{file.name} must have these lines once:\n{old}"
    file.write_text(text.replace(old, new))


@dataclass
class Reader:
    folder: Path
    environment: dict[str, str]
    varying: re.Pattern[str] = WALL_CLOCK

    def follow(self, page: str) -> None:
        assert any(block.language == "console" for block in blocks(page)), f"{page} has no commands"
        for block in blocks(page):
            self.apply(block)

    def apply(self, block: Block) -> None:
        match block.attributes:
            case {"file": name}:
                (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
                (self.folder / name).write_text(block.text)
            case {"append": name}:
                with (self.folder / name).open("a") as file:
                    file.write(block.text)
            case {"patch": name}:
                patch(self.folder / name, block.text)
            case {"from": page}:
                missing = first_missing_line(block.text, (ROOT / page).read_text())
                assert missing is None, f"{page} does not show\n{missing}"
            case {"command": command}:
                self.run(command, block.text)
            case _ if block.language == "console":
                text = block.text.replace("\\\n", "")
                *steps, last = (step.split("\n", 1) for step in re.split(r"(?m)^\$ ", text)[1:])
                for command, shown in steps:
                    self.run(command, shown)
                command, shown = last
                self.run(command, shown, int(block.attributes.get("exit", 0)))
            case unknown:
                assert not unknown, f"unknown attributes: {unknown}"

    def run(self, command: str, shown: str = "", exit_code: int = 0) -> None:
        result = subprocess.run(
            ["bash", "-ec", command],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
        )
        print(f"$ {command}\n{result.stdout}")
        assert result.returncode == exit_code, f"`{command}` exited with {result.returncode}"
        missing = first_missing_line(shown, result.stdout, self.varying)
        assert missing is None, f"`{command}` did not print\n{missing}"
