"""What the keys of a program with an `image` do, from the scenario to the finding."""

import json
import os
import shutil
import subprocess
import tarfile
import tomllib
from pathlib import Path
from typing import Any

import pytest

from harness import ROOT, TRIAL

LAYOUT = ROOT / "target/containers/layout"


def program(tag: str, keys: str, name: str = "app") -> str:
    return f'[[programs]]\nname = "{name}"\nimage = {json.dumps(f"oci:{LAYOUT}:{tag}")}\n{keys}\n'


def blob(descriptor: Any) -> str:
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def manifest(tag: str) -> Any:
    listed = json.loads((LAYOUT / "index.json").read_text())["manifests"]
    (tagged,) = (item for item in listed if tag in item.get("annotations", {}).values())
    return json.loads((LAYOUT / blob(tagged)).read_text())


def save(tag: str, file: str) -> None:
    """Writes an archive in the format of `docker save`."""
    config = blob(manifest(tag)["config"])
    layers = [blob(layer) for layer in manifest(tag)["layers"]]
    Path("manifest.json").write_text(json.dumps([{"Config": config, "RepoTags": None, "Layers": layers}]))
    with tarfile.open(file, "w") as archive:
        for name in [config, *layers]:
            archive.add(LAYOUT / name, name)
        archive.add("manifest.json")


def trial(*arguments: str) -> str:
    done = subprocess.run([TRIAL, *arguments], capture_output=True, text=True)
    return f"{done.stdout}{done.stderr}exit {done.returncode}"


def run(scenario: str, *flags: str) -> str:
    Path("test.toml").write_text(f'time = "virtual"\nduration = "3s"\n{scenario}')
    shutil.rmtree("out", ignore_errors=True)
    return trial("exec", "test.toml", "--seed", "0", "--no-plots", "--out", "out", *flags)


def log(name: str) -> str:
    return next(Path("out").rglob(f"{name}.log")).read_text()


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def test_keys_override_the_image_and_only_named_variables_are_inherited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OF_HOST", "outer")
    keys = """
        entrypoint = ["sh", "-c"]
        command = ['echo $(id -un) $PWD $HOME $PATH $NAMED ${OF_HOST:-unset}']
        user = "daemon"
        working_dir = "/etc"
        env = { NAMED = "${OF_HOST}", PATH = "/opt:${PATH}" }
    """
    run(program("musl", keys) + program("node", 'command = ["id", "-un"]', "plain"))
    assert log("app-1") == "daemon /etc /usr/sbin /opt:/bin outer unset\n"
    assert log("plain-1") == "node\n"


def test_a_sink_sees_the_files_that_survived_a_restart_and_the_hosts_do_not_change() -> None:
    Path("mine").write_text("0\n")
    keys = """
        command = "echo 1 >>/mine; echo 2 >>/data/ids; touch /up; exec sleep 1000"
        volumes = ["./mine:/mine", "/data"]
        ready = ["test", "-e", "/up"]
        [[pipelines]]
        source = "seq 0 2"
        sink = { program = "app", command = ["cat", "/mine", "/data/ids"] }
        match = "value"
        [[faults]]
        at = "1s"
        for = "1s"
        kill = "client app/1"
    """
    for _ in range(2):
        run(program("musl", keys))
        assert log("sink.1").split()[-5:] == ["0", "1", "1", "2", "2"]
    assert Path("mine").read_text() == "0\n"


def test_a_database_is_set_up_once_for_each_script_and_read_with_its_own_client() -> None:
    keys = """
        database = "postgresql"
        env = { POSTGRES_USER = "shop" }
        volumes = ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro"]
        [[pipelines]]
        source = "echo 7"
        sink = { database = "app", query = "SELECT id FROM orders" }
        match = "value"
    """
    scenario = program("postgres", keys)
    # The comment makes the script new to the cache.
    Path("schema.sql").write_text(f"CREATE TABLE orders AS SELECT 7 AS id; -- {os.urandom(8).hex()}")
    assert "running the first start" in run(scenario)
    assert "first start" not in run(scenario)
    assert "CREATE" not in log("app-1") and "database system was shut down" in log("app-1")
    assert '{"id":7}' in log("sink.1")
    Path("schema.sql").write_text("CREATE TABEL orders;")
    assert 'syntax error at or near "TABEL"' in run(scenario)


def test_another_servers_first_start_is_cached_on_request() -> None:
    keys = """
        command = "echo start >>/data/starts; cat /data/starts; sleep 1; touch /up; exec sleep 1000"
        volumes = ["/data"]
        ready = "test -e /up"
    """
    for is_cached, starts in [("false", 1), ("true", 2), ("true", 2)]:
        run(program("musl", f"{keys}cache_first_start = {is_cached}"))
        assert log("app-1").count("start") == starts


def test_a_finding_has_its_images_digest_and_a_replay_notices_another() -> None:
    assert run(program("musl", 'command = "sleep 1; test -e /bin/bash"')).endswith("exit 1")
    finding = next(Path("out").rglob("scenario.toml"))
    assert tomllib.loads(finding.read_text())["failure"]["images"] == {"app": manifest("musl")["config"]["digest"]}
    Path("rebuilt.toml").write_text(finding.read_text().replace(":musl", ":debian"))
    assert "the image of `app` has changed" in trial("replay", "rebuilt.toml", "--exec", "--nearby", "1")


@pytest.mark.parametrize("engine", ["docker", "podman"])
def test_an_engines_image_is_exported_once(engine: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    save("musl", "saved.tar")
    stand_in = f"""#!/bin/sh
        case "$*" in
            "image inspect "*" shop") echo sha256:{"a" * 64} ;;
            "image save "*) /bin/cat saved.tar ;;
            *) echo "Error: No such image" >&2; exit 1 ;;
        esac
    """
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    scenario = '[[programs]]\nname = "app"\nimage = "shop"\ncommand = "echo inside"'
    assert "neither docker nor podman" in run(scenario)
    Path(engine).write_text(stand_in)
    Path(engine).chmod(0o755)
    assert f"run `{engine} pull other`" in run(scenario.replace("shop", "other"))
    assert "unpacking shop" in run(scenario)
    Path("saved.tar").unlink()
    run(scenario)
    assert log("app-1") == "inside\n"


@pytest.mark.parametrize(
    ("keys", "flags", "words"),
    [
        ("", ["--real-time"], "needs virtual time"),
        ('user = "stranger"', [], '/etc/passwd has no "stranger"'),
        ("entrypoint = []", [], "neither an entrypoint nor a command"),
    ],
)
def test_what_cannot_run_is_refused_before_the_trial(keys: str, flags: list[str], words: str) -> None:
    assert words in run(program("musl", keys), *flags)
    assert not Path("out").exists()
