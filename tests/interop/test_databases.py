"""Programs with a `database` key, against the installed servers."""

import json
import os
import socket
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness import TRIAL


@dataclass(frozen=True)
class Server:
    keys: str
    write: str
    read: str
    """Prints 3 if the write of 2 was added exactly once to the initial 1."""


PSQL = "psql -XAt -h 127.0.0.1 -U shop sales -c"
MYSQL = '$(command -v mariadb || echo mysql) --no-defaults -N -h 127.0.0.1 -u shop "-pit\'s" sales -e'
REDIS = "REDISCLI_AUTH=secret redis-cli -p 7000"
MONGO = f"{sys.executable} -c \"import pymongo; t = pymongo.MongoClient('mongodb://shop:secret@127.0.0.1/?journal=true').s.t;"
SERVERS = {
    "postgresql": Server(
        """database = { kind = "postgresql", init = ["init"] }
        env = { POSTGRES_USER = "shop", POSTGRES_DB = "sales" }""",
        f"{PSQL} 'INSERT INTO t VALUES (2)' -c 'CREATE DATABASE other'",
        f"{PSQL} 'SELECT sum(n) FROM t'",
    ),
    "mysql": Server(
        """database = { kind = "mysql", init = ["init"] }
        env = { MYSQL_USER = "shop", MYSQL_PASSWORD = "it's", MYSQL_DATABASE = "sales" }""",
        f"{MYSQL} 'INSERT INTO t VALUES (2)'",
        f"{MYSQL} 'SELECT sum(n) FROM t'",
    ),
    "redis": Server(
        """database = { kind = "redis", port = 7000, init = ["init"] }
        env = { REDIS_PASSWORD = "secret" }""",
        f"{REDIS} INCRBY n 2",
        f"{REDIS} GET n",
    ),
    "mongodb": Server(
        """database = "mongodb"
        env = { MONGO_INITDB_ROOT_USERNAME = "shop", MONGO_INITDB_ROOT_PASSWORD = "secret" }""",
        f'{MONGO} t.insert_many([dict(), dict(), dict()])"',
        f'{MONGO} print(t.count_documents(dict()))"',
    ),
}


def execute(folder: Path, keys: str, script: str, *flags: str, code: int = 0) -> subprocess.CompletedProcess[str]:
    (folder / "scenario.toml").write_text(f'time = "virtual"\n[[programs]]\nname = "db"\n{keys}\n')
    # These scripts send no records, so their faults meet no load.
    options = ["--json", "--no-plots", "--no-strict", "--seed", "1", *flags]
    done = subprocess.run(
        [TRIAL, "run", "--exec", "scenario.toml", *options, "--", "sh", "-ec", script],
        cwd=folder,
        env={**os.environ, "XDG_CACHE_HOME": str(folder / "cache")},
        capture_output=True,
        text=True,
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done


@pytest.mark.parametrize("kind", SERVERS)
@pytest.mark.parametrize("crash", ["kill", "power_loss"])
def test_data_survives_a_crash_but_not_the_trial(kind: str, crash: str, tmp_path: Path) -> None:
    (tmp_path / "init").mkdir()
    (tmp_path / "init/1.sql").write_text("\ufeffCREATE TABLE t (n integer);\r\n")
    (tmp_path / "init/2.sql").write_text("INSERT INTO t VALUES (1)")
    (tmp_path / "init/1.redis").write_text("\ufeffSET n 1")
    server = SERVERS[kind]
    keys = f'{server.keys}\n[[faults]]\nat = "3s"\nfor = "1s"\n{crash} = "client db/1"'
    script = f'{server.write}; sleep 8; test "$({server.read})" = 3'
    building, cached = (json.loads(execute(tmp_path, keys, script).stdout) for _ in range(2))
    assert building["digest"] == cached["digest"]
    (log,) = (tmp_path / "trial-runs/latest").glob("*/*/db-1.log")
    assert sum(map(log.read_text().count, ["to accept connections", "for connections"])) == 2


def test_scripts_run_just_before_the_trials_date(tmp_path: Path) -> None:
    (tmp_path / "init").mkdir()
    (tmp_path / "init/1.sql").write_text("SELECT pg_sleep(100); CREATE TABLE t AS SELECT now() AS made")
    query = "SELECT count(*) FROM t WHERE made BETWEEN now() - INTERVAL '1' MINUTE AND now()"
    execute(tmp_path, SERVERS["postgresql"].keys, f'test "$({PSQL} "{query}")" = 1')


def test_a_changed_script_is_run_again_and_its_error_is_shown(tmp_path: Path) -> None:
    keys = 'database = { kind = "redis", init = ["data.redis"] }'
    (tmp_path / "data.redis").write_text("SET n 1\n")
    execute(tmp_path, keys, "true")
    (tmp_path / "data.redis").write_text("SETT n 1\n")
    error = execute(tmp_path, keys, "true", code=64).stderr
    assert "data.redis failed" in error
    assert "unknown command" in error


def test_a_failed_script_shows_no_secret(tmp_path: Path) -> None:
    password = "Zq7MadeUp12345"
    (tmp_path / "data.redis").write_text(f"SETT n {password}\n")
    keys = f'database = {{ kind = "redis", init = ["data.redis"] }}\nenv = {{ REDIS_PASSWORD = "{password}" }}'
    done = execute(tmp_path, keys, "true", code=64)
    assert "unknown command" in done.stderr and "[redacted]" in done.stderr
    assert password not in done.stdout + done.stderr


def test_a_failed_script_says_when_mariadb_stands_in(tmp_path: Path) -> None:
    (tmp_path / "a.sql").write_text("CREATE DATABASE a COLLATE unknown")
    keys = 'database = { kind = "mysql", init = ["a.sql"], args = ["--log-error=errors"] }'
    error = execute(tmp_path, keys, "true", code=64).stderr
    assert "Unknown collation" in error
    assert ("MariaDB stands in" in error) == Path("/usr/sbin/mariadbd").exists()


def test_real_time_needs_a_free_port(tmp_path: Path) -> None:
    # A bound socket that does not listen keeps the kernel from giving the port to another test.
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port = reservation.getsockname()[1]
        keys = f'database = {{ kind = "postgresql", port = {port} }}'
        with socket.create_server(("127.0.0.1", port)):
            assert "another `port`" in execute(tmp_path, keys, "true", "--real-time", code=64).stderr
        execute(tmp_path, keys, f"psql -X -h 127.0.0.1 -p {port} -U postgres -c 'SELECT 1'", "--real-time")


REPLICA_SET_CLIENT = """
import pymongo, time
pymongo.MongoClient("db", directConnection=True).admin.command("replSetInitiate")
orders = pymongo.MongoClient("db", replicaSet="rs0").shop.orders
orders.insert_one({})
time.sleep(10)
assert orders.count_documents({}) == 1
"""


def test_a_replica_set_repeats_although_its_oplog_thread_spins_in_a_shutdown(tmp_path: Path) -> None:
    keys = 'database = { kind = "mongodb", args = ["--replSet=rs0"] }\n'
    keys += '[[faults]]\nat = "5s"\nfor = "1s"\nstop = "client db/1"'
    (tmp_path / "client.py").write_text(REPLICA_SET_CLIENT)
    first, second = (json.loads(execute(tmp_path, keys, f"{sys.executable} client.py").stdout) for _ in range(2))
    assert first["faults_fired"] == 1 and first["digest"] == second["digest"]
