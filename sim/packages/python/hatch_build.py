"""Puts the command into the wheel: the binary that TRIAL_BINARY names, or else one that Cargo builds."""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ELF_MACHINES = {62: "x86_64", 183: "aarch64"}


class BinaryHook(BuildHookInterface):  # type: ignore[type-arg]  # Its parameters differ between versions.
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if sys.platform not in ("linux", "darwin"):
            sys.exit("error: Trial needs Linux or macOS; on Windows, use WSL 2")
        if version == "editable":
            sys.exit("error: an editable install would lack the binary; leave out -e")
        binary = Path(os.environ.get("TRIAL_BINARY") or compile_binary(self.root))
        build_data["force_include"][str(binary)] = "trial_kafka/bin/trial"
        build_data.update(pure_python=False, tag=f"py3-none-{platform_tag(binary)}")


def compile_binary(root: str) -> str:
    if not shutil.which("cargo"):
        sys.exit("error: building Trial needs Rust and a C compiler; install them, or a wheel (docs/install.md)")
    environment = dict(os.environ)
    # Either variable replaces the flag in .cargo/config.toml.
    for name, separator in [("RUSTFLAGS", " "), ("CARGO_ENCODED_RUSTFLAGS", "\x1f")]:
        if name in environment:
            environment[name] = separator.join(filter(None, [environment[name], "--cfg", "madsim"]))
    command = ["cargo", "build", "--release", "--locked", "-p", "sim", "--message-format=json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, cwd=root, env=environment).splitlines())
    return next(str(message["executable"]) for message in messages if message.get("executable"))


def platform_tag(binary: Path) -> str:
    """Names the newest glibc whose symbols the binary uses, so that pip refuses a host where it would not start."""
    if sys.platform == "darwin":
        return f"macosx_11_0_{platform.machine()}"
    contents = binary.read_bytes()
    minors = [int(minor) for minor in re.findall(rb"\0GLIBC_2\.(\d+)(?=[.\0])", contents)]
    if not minors:
        sys.exit(f"error: {binary} is not linked with glibc, which Trial needs")
    machine = ELF_MACHINES[int.from_bytes(contents[18:20], "little")]
    return f"manylinux_2_{max(minors)}_{machine}"
