"""Sources and sinks that are queries of the installed database servers."""

import json
import socket
import sys
from pathlib import Path

import pytest

from test_databases import MYSQL, PSQL, REDIS, SERVERS, execute

IDS = ['it\'s $(a) \\ "b" é', "order-0002", "0a0a0a0a-0000-4000-8000-000000000003"]
STORED = f"import json, subprocess, uuid\nids = {IDS!r}\n"
SQL = """
def run(sql):
    subprocess.run(["sh", "-c", {client!r} + ' "$0"', sql], check=True)
run("CREATE TABLE paid (n serial, id {binary}, body text); INSERT INTO paid (id) VALUES (NULL)")
for id, raw in zip(ids, [ids[0].encode(), ids[1].encode(), uuid.UUID(ids[2]).bytes]):
    body = json.dumps(dict(order=id), indent=1).encode()
    run(f"INSERT INTO paid (id, body) VALUES ({values})")
"""
WRITERS = {
    "postgresql": SQL.format(
        client=PSQL,
        binary="bytea",
        values="decode('{raw.hex()}', 'hex'), convert_from(decode('{body.hex()}', 'hex'), 'UTF8')",
    ),
    "mysql": SQL.format(client=MYSQL, binary="blob", values="x'{raw.hex()}', x'{body.hex()}'"),
    "redis": f"""
for id in ids:
    for words in [
        ["HSET", "order:" + id, "a", "1", "b", "2"], ["SET", "json:" + id, json.dumps(dict(order=id))],
        ["RPUSH", "list", id], ["SADD", "set", id], ["ZADD", "zset", "1", id], ["HSET", "hash", id, "1"],
        ["XADD", "stream", "*", "order", id], ["-n", "2", "SADD", "other", id],
    ]:
        subprocess.run(["sh", "-c", '{REDIS} "$@"', "sh", *words], check=True)
""",
    "mongodb": """
import bson, datetime, pymongo, re
shop = pymongo.MongoClient("127.0.0.1", uuidRepresentation="standard").shop
other = dict(a=1.5, b=bson.Decimal128("1.25"), c=datetime.datetime.now(), d=re.compile("a"), e=[b"\\xff", None, True])
shop.paid.insert_many([dict(other) for _ in range(300)] + [dict(order=dict(id=id)) for id in ids[:2]])
shop.declined.insert_one(dict(order=dict(id=uuid.UUID(ids[2]))))
""",
}
OF_SQL = [("query = 'SELECT id FROM paid;'", "value"), ("query = 'SELECT body FROM paid -- all'", "json:order")]
SINKS = {
    "postgresql": OF_SQL,
    "mysql": OF_SQL,
    "redis": [
        ("keys = 'order:*', field = 'key'", "contains"),
        ("keys = 'json:*'", "json:order"),
        ("keys = ['list', 'l*']", "value"),
        ("keys = 'set'", "value"),
        ("keys = 'zset'", "value"),
        ("keys = 'hash'", "json:field"),
        ("keys = 'stream'", "json:order"),
        ("name = '2', keys = 'other'", "value"),
    ],
    "mongodb": [
        ("collection = ['paid', 'declined'], field = 'order.id'", "value"),
        ("name = 'shop', collection = ['paid', 'declined']", "contains"),
    ],
}


@pytest.mark.parametrize("kind", SERVERS)
def test_each_query_finds_the_stored_ids_and_no_other(kind: str, tmp_path: Path) -> None:
    (tmp_path / "write.py").write_text(STORED + WRITERS[kind])
    (tmp_path / "ids").write_text(json.dumps([{"id": id} for id in ["order-000", *IDS]]))
    keys = SERVERS[kind].keys.replace(', init = ["init"]', "")
    sinks = [(f"database = 'db', {sink}", part) for sink, part in SINKS[kind]] + [("database = 'db'", "contains")]
    for sink, part in sinks:
        keys += f"\n[[pipelines]]\nsource = 'cat ids'\nmatch = 'json:id'\nsink = {{ {sink} }}\noutput_match = '{part}'"
    result = json.loads(execute(tmp_path, keys, f"{sys.executable} write.py", "--set", "settle=5s", code=1).stdout)
    comparisons = result["checked"]["comparisons"]
    assert [(each["matched"], each["total"]) for each in comparisons] == [(3, 4)] * len(sinks)
    assert not any(each["repeated"] for each in comparisons if each["output"] != "db")
    # A query of the stopped server would leave its error here.
    (log,) = (tmp_path / "trial-runs/latest").glob("*/*/sink.1.log")
    assert all(line.startswith("{") for line in log.read_text().splitlines())


@pytest.mark.parametrize(
    ("query", "code", "text"),
    [
        ("SELECT generate_series(1, 3)", 0, "3 of 3"),
        ("SELECT id FROM absent", 2, "does not exist"),
        ("SELECT 1 AS a, 2 AS b", 2, "has a row without `json:id`"),
    ],
)
def test_a_source_and_a_sink_in_real_time(query: str, code: int, text: str, tmp_path: Path) -> None:
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        keys = f"""database = {{ kind = "postgresql", port = {reservation.getsockname()[1]} }}
            [[pipelines]]
            source = {{ database = "db", query = "VALUES (1), (2), (3)" }}
            sink = {{ database = "db", query = "{query}" }}
            match = "json:id"
        """
        assert text in execute(tmp_path, keys, "true", "--real-time", code=code).stderr
