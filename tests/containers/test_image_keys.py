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


def save(tag: str, file: str, config: Path | None = None) -> None:
    """Writes an archive in the format of `docker save`."""
    config = config or LAYOUT / blob(manifest(tag)["config"])
    layers = [blob(layer) for layer in manifest(tag)["layers"]]
    Path("manifest.json").write_text(json.dumps([{"Config": config.name, "RepoTags": None, "Layers": layers}]))
    with tarfile.open(file, "w") as archive:
        archive.add(config, config.name)
        for name in layers:
            archive.add(LAYOUT / name, name)
        archive.add("manifest.json")


def trial(*arguments: str) -> str:
    done = subprocess.run([TRIAL, *arguments], capture_output=True, text=True)
    return f"{done.stdout}{done.stderr}exit {done.returncode}"


def run(scenario: str, *flags: str) -> str:
    Path("test.toml").write_text(f'time = "virtual"\nduration = "3s"\n{scenario}')
    shutil.rmtree("out", ignore_errors=True)
    return trial("run", "--exec", "test.toml", "--seed", "0", "--no-plots", "--out", "out", *flags)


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
        ('volumes = ["./missing:/etc/passwd"]', [], "it does not exist"),
        ('volumes = [".:/etc/passwd"]', [], "the image has a file there"),
        ('volumes = ["./test.toml:/etc"]', [], "the image has a folder there"),
    ],
)
def test_what_cannot_run_is_refused_before_the_trial(keys: str, flags: list[str], words: str) -> None:
    assert words in run(program("musl", keys), *flags)
    assert not Path("out").exists()


@pytest.mark.parametrize(
    ("tag", "keys", "words"),
    [
        ("musl", 'command = ["nope"]', "the image has no `nope` on its PATH"),
        ("musl", 'command = ["/etc/passwd"]', "`/etc/passwd` is not an executable file"),
        ("musl", 'command = ["/app/bash"]\nvolumes = [".:/app"]', "the interpreter of /app/bash; check its `#!`"),
        ("musl", 'command = ["/app/bare"]\nvolumes = [".:/app"]', "`/app/bare` lacks a `#!` line"),
        ("musl", 'command = ["/run.sh"]\nvolumes = ["./typo.sh:/run.sh"]', 'typo.sh" does not exist'),
        ("musl", 'command = "sleep 2"\nready = ["curl"]', "could not start: the image has no `curl`"),
        ("go", 'entrypoint = []\ncommand = "true"', "the image has no shell"),
    ],
)
def test_a_failed_start_names_its_cause(tag: str, keys: str, words: str) -> None:
    for name, text in [("bash", "#!/bin/bash\n"), ("bare", "true\n")]:
        Path(name).write_text(text)
        Path(name).chmod(0o755)
    assert words in run(program(tag, keys))


def test_a_server_that_failed_to_start_is_not_called_outside_the_trial() -> None:
    server = program("musl", 'command = ["nope"]\nports = ["8080:80"]')
    output = run(server + program("musl", 'command = "nc app 80; nc localhost 8080; nc localhost 81"', "client"))
    for address in ["app:80", "127.0.0.1:8080"]:
        assert f"{address}, because `app` never listened on port 80" in output
    assert "127.0.0.1:81, which is outside the trial" in output


def test_an_empty_word_clears_the_entrypoint() -> None:
    run(program("musl", 'entrypoint = [""]\ncommand = ["pwd"]\nworking_dir = "/new/folder"'))
    assert log("app-1") == "/new/folder\n"


def test_a_log_may_be_a_link_to_the_output_of_process_1() -> None:
    run(program("musl", 'command = "ln -s /proc/1/fd/1 /app.log; echo linked >>/app.log"'))
    assert log("app-1") == "linked\n"


def test_a_first_start_keeps_its_changes_to_bind_mounts() -> None:
    Path("data").mkdir()
    for name in ["data/old", "data/same", "file"]:
        Path(name).touch()
    keys = """
        command = "ls /data; cat /file; rm -f /data/old; echo set up | tee /data/new >/file; exec sleep 1000"
        volumes = ["./data:/data", "./file:/file"]
        ready = "test -s /file"
        cache_first_start = true
    """
    run(program("musl", keys))
    assert log("app-1") == "new\nsame\nset up\n"
    assert sorted(os.listdir("data")) == ["old", "same"] and not Path("file").read_text()
    Path("file").chmod(0o755)
    assert "running the first start" in run(program("musl", keys))


def test_a_first_start_that_never_ends_shows_its_output() -> None:
    keys = 'command = "echo waiting for a peer; sleep 1000"\nready = ["curl"]\ncache_first_start = true'
    output = run(program("musl", keys))
    assert "the image has no `curl`" in output and "waiting for a peer" in output


def test_a_query_logs_in_with_a_mounted_secret() -> None:
    Path("password").write_text("sesame\n")
    keys = """
        database = "redis"
        command = ["sh", "/start"]
        env = { REDIS_PASSWORD_FILE = "/run/secrets/password" }
        volumes = ["./password:/run/secrets/password:ro", "./start:/start:ro"]
        [[pipelines]]
        source = "echo 7"
        sink = { database = "app", keys = "*" }
        match = "value"
    """
    Path("start").write_text("(sleep 1; redis-cli -a sesame set id stored) & exec redis-server --requirepass sesame")
    run(program("redis", keys))
    assert "stored" in log("sink.1")


def exporter(volumes: list[str], *arguments: str) -> str:
    """A scenario whose consumer keeps the ids of its orders in /data."""
    programs = ROOT / "scenarios/programs"
    keys = f"""
        command = {json.dumps(["python3", "/src/exporter.py", "/data", *arguments])}
        working_dir = "/data"
        volumes = {json.dumps([f"{programs}/python:/src:ro", *volumes])}
        restart = "on-failure"
        [[pipelines]]
        input = "orders"
        sink = {{ program = "app", command = "cat /data/*.txt" }}
        match = "json:order"
    """
    return f"include = {json.dumps(f'{programs}/bugs/cluster.toml')}\nworkers = []\n{program('orders', keys)}"


def hunt(scenario: str, trials: int) -> str:
    Path("test.toml").write_text(f'time = "virtual"\n{scenario}')
    return trial("hunt", "test.toml", "--exec", f"--trials={trials}", "--fail-fast", "--no-plots", "--out=out")


def test_a_hunt_finds_an_unsynced_write_to_a_volume() -> None:
    output = hunt(exporter(["/data"], "--bug=no-fsync"), trials=25)
    assert "`volumes/app-1/data/app-1.draft`" in output and "never synced" in output
    (finding,) = Path("out/findings").glob("*.toml")
    Path("synced.toml").write_text(finding.read_text().replace("--bug=no-fsync", "--"))
    output = trial("run", "--exec", "synced.toml", "--no-plots", "--out=synced")
    assert "1 of 1 faults took effect" in output and output.endswith("exit 0")
    assert "did not reach" not in output


def test_a_hunt_says_that_it_has_no_disk_faults_without_a_volume() -> None:
    assert "the files that it writes are in no volume" in hunt(exporter([]), trials=1)


@pytest.mark.parametrize("fault", ["power_loss", "disk_full", "kill"])
def test_a_disk_fault_names_the_folders_that_it_cannot_reach(fault: str) -> None:
    keys = f"""
        command = "touch /etc/ids /bound/ids /data/ids $TMPDIR/ids; exec sleep 1000"
        volumes = [".:/bound", "/data"]
        [[faults]]
        at = "2s"
        for = "500ms"
        {fault} = "client app/1"
    """
    warning = "did not reach what app/1 wrote in `/bound`, `/etc`, so that was not checked"
    assert (warning in run(program("musl", keys))) == (fault != "kill")


def test_the_secrets_of_an_image_and_of_a_stub_are_in_no_file() -> None:
    config = json.loads((LAYOUT / blob(manifest("musl")["config"])).read_text())
    config["config"]["Env"].append("API_TOKEN=made-up-image")
    Path("config.json").write_text(json.dumps(config))
    save("musl", "app.tar", Path("config.json"))
    scenario = """
        [[programs]]
        name = "app"
        image = "docker-archive:app.tar"
        entrypoint = ["sh", "-c", "echo $API_TOKEN"]
        [[programs]]
        name = "auth"
        stub = { kind = "http", responses = [{ body = '{"access_token": "made-up-stub"}' }] }
    """
    assert "made-up" not in run(scenario)
    assert log("app-1") == "[redacted]\n"
    written = b"".join(path.read_bytes() for path in Path("out").rglob("*") if path.is_file())
    assert b"${secret:ACCESS_TOKEN}" in written and b"made-up" not in written


def spinning_server(keys: str, then: str = "wait") -> str:
    script = f"spin() {{ echo spinning; while :; do :; done; }}; trap spin TERM; httpd -f -p 0.0.0.0:6379 & {then}"
    server = program("musl", f'command = "{script}"\nready.port = 6379\n{keys}')
    output = run(f'limits.busy = "1s"\n{server}', "--no-strict")
    assert "spinning" in log("app-1")
    return output


@pytest.mark.parametrize("keys", ["", '[[faults]]\nat = "1s"\nstop = "client app/1"'])
def test_a_database_that_spins_while_it_stops_is_killed(keys: str) -> None:
    output = spinning_server(f'database = "redis"\n{keys}')
    assert output.endswith("exit 0")
    assert ("so it was killed" in output) == ("faults" in keys)


@pytest.mark.parametrize(("keys", "then"), [("", "wait"), ('database = "redis"', "sleep 2; spin")])
def test_a_stopping_application_or_a_running_database_must_not_spin(keys: str, then: str) -> None:
    output = spinning_server(keys, then)
    assert "is in a busy loop" in output and output.endswith("exit 2")


@pytest.mark.parametrize("tool", ["xz", "bzip2"])
def test_an_installed_tool_decompresses_an_archive(tool: str, monkeypatch: pytest.MonkeyPatch) -> None:
    save("musl", "app.tar")
    packed = subprocess.check_output([tool, "-1c", "app.tar"])
    scenario = '[[programs]]\nname = "app"\nimage = "docker-archive:packed"\ncommand = "echo inside"'
    Path("packed").write_bytes(packed)
    run(scenario)
    assert log("app-1") == "inside\n"
    Path("packed").write_bytes(packed[:-4])
    assert "it is damaged" in run(scenario)
    Path("true").symlink_to("/bin/true")
    monkeypatch.setenv("PATH", os.getcwd())
    assert f"failed to run `{tool}`" in run(scenario)
