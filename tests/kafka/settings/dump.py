#!/usr/bin/env python3
"""Writes the settings that Kafka and librdkafka define to the data files of `sim-scenario`.

Run it with the Python and the jars that `tests/interop/env.sh` installs:

    target/interop/python/bin/python tests/kafka/settings/dump.py
"""

import ctypes
import re
import subprocess
import tempfile
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
DATA = ROOT / "sim/scenario/src/toml_file/kafka_keys"
COLUMNS = "# owner, name, type, default, least value, greatest value\n"
OWNERS = {"*": "client", "P": "producer", "C": "consumer"}


def header(source: str) -> str:
    return f"# The settings of {source}. Written by tests/kafka/settings/dump.py.\n{COLUMNS}"


def kafka(version: str) -> dict[tuple[str, ...], str]:
    """The rows, by owner and name."""
    jars = ROOT / f"target/interop/kafka-{version}/libs/*"
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", str(jars), str(HERE / "Definitions.java")]
    rows = subprocess.check_output(command, text=True).splitlines(keepends=True)
    return {tuple(row.split("\t")[:2]): row for row in rows}


def librdkafka() -> str:
    files = metadata.files("confluent-kafka") or []
    library = ctypes.CDLL(str(next(file for file in files if file.match("librdkafka*.so*")).locate()))
    library.rd_kafka_version_str.restype = ctypes.c_char_p
    libc = ctypes.CDLL(None)
    libc.fopen.restype = ctypes.c_void_p
    with tempfile.NamedTemporaryFile("r") as table:
        stream = ctypes.c_void_p(libc.fopen(table.name.encode(), b"w"))
        library.rd_kafka_conf_properties_show(stream)
        libc.fclose(stream)
        # A global property hides the legacy topic property of the same name.
        rows: dict[str, str] = {}
        for name, row in properties(table.read()):
            rows.setdefault(name, row)
    return header(f"librdkafka {library.rd_kafka_version_str().decode()}") + "".join(sorted(rows.values()))


def properties(markdown: str) -> Iterator[tuple[str, str]]:
    """Yields the name and the row of each property that can be set as text. An alias has its target as its default."""
    for line in markdown.splitlines():
        cells = [cell.strip() for cell in line.split("|", 5)]
        if len(cells) < 6 or cells[1] not in OWNERS or "dedicated API" in line:
            continue
        name, owner, values, default, _, description = cells
        if alias := re.search(r"Alias for `([^`]+)`", description):
            rest = ["alias", alias[1]]
        elif bounds := re.fullmatch(r"(-?\d+) \.\. (\d+)", values):
            rest = ["int", default, bounds[1], bounds[2]]
        else:
            rest = ["boolean" if values == "true, false" else "string", default]
        yield name, "\t".join([OWNERS[owner], name, *rest]).rstrip() + "\n"


if __name__ == "__main__":
    older = kafka("4.1.2")
    added = [row for key, row in kafka("4.4.0").items() if key not in older]
    (DATA / "kafka.tsv").write_text(header("Apache Kafka 4.1.2") + "".join(older.values()))
    (DATA / "kafka-4.4.tsv").write_text(header("Apache Kafka 4.4.0 that 4.1.2 lacks") + "".join(added))
    (DATA / "librdkafka.tsv").write_text(librdkafka())
