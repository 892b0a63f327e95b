"""Hunts that start real runtimes from images."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from harness import ROOT, TRIAL
from images.services import PIPELINE, SERVICES

# Each draws an id, counts its earlier lives in TRIAL_STATE, and appends both to `lives`.
PYTHON = """import asyncio, os, pathlib, uuid, confluent_kafka
async def main(name, state):
    life = len(os.listdir(state))
    (state / name).touch()
    with open("lives", "a") as lives: lives.write(f"{life} {name}\\n")
    await asyncio.sleep(99)
asyncio.run(main(uuid.uuid4().hex, pathlib.Path(os.environ["TRIAL_STATE"])))"""
NODE = """require("kafkajs");
const name = Math.random(), state = process.env.TRIAL_STATE;
fs.promises.readdir(state).then((earlier) => {
    fs.writeFileSync(state + "/" + name, "");
    fs.appendFileSync("lives", earlier.length + " " + name + "\\n");
    setTimeout(() => {}, 99000);
});"""
SHELL = """for _ in $(seq 500); do [ -d / ]; done
name=$(od -An -N8 -tx8 /dev/urandom)
echo $(ls "$TRIAL_STATE" | wc -l) $name >>lives
touch "$TRIAL_STATE/$name"
sleep 99"""
RUNTIMES = {"python": [sys.executable, "-I", "-c", PYTHON], "node": ["node", "-e", NODE]}


@pytest.fixture
def folder():
    """Any user may write to it. `./deny unshare` runs a command as on a host without namespaces."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o777)
        subprocess.run(["cc", "-o", f"{name}/deny", ROOT / "tests/suites/command/live/deny.c"], check=True)
        yield Path(name)


def restarted(command):
    return (
        'duration = "6s"\nfaults = [{ at = "4s", for = "1s", kill = "client job/1" }]\n'
        f'[[programs]]\nname = "job"\ncommand = {json.dumps(command)}\n'
    )


def hunt(folder, text, *flags, trial=(TRIAL,), user=None, trials=3):
    """Returns the trials by their seeds, and the notes about cold starts."""
    (folder / "job.toml").write_text(text)
    shutil.rmtree(folder / "out", ignore_errors=True)
    command = [*trial, "hunt", "job.toml", "--exec", "--json", f"--trials={trials}", "--no-shrink", "--out=out", *flags]
    # These programs send no records, so their faults meet no load.
    done = subprocess.run([*command, "--no-strict"], capture_output=True, text=True, cwd=folder, user=user)
    assert done.returncode == 0, done.stdout + done.stderr
    results = {line["seed"]: line for line in map(json.loads, done.stdout.splitlines()) if "digest" in line}
    assert len(results) == trials
    return results, [line for line in done.stderr.splitlines() if "starts cold" in line]


def assert_one_image_for_each_life(folder):
    lines = (folder / "lives").read_text().splitlines()
    lives, names = zip(*(line.split() for line in sorted(set(lines))), strict=True)
    assert len(lines) >= 6
    assert lives == ("0", "1")
    assert names[0] != names[1]


@pytest.mark.parametrize("host", [[], ["./deny", "unshare"]], ids=["namespaces", "none"])
@pytest.mark.parametrize("runtime", ["python", "node"])
def test_each_life_has_its_own_id_and_finds_the_state(runtime, host, folder):
    _, notes = hunt(folder, restarted(RUNTIMES[runtime]), "--jobs=2", trial=[*host, TRIAL])
    assert notes == []
    assert_one_image_for_each_life(folder)


@pytest.mark.parametrize("host", [[], ["./deny", "unshare"]], ids=["namespaces", "none"])
def test_images_need_no_root(host, folder):
    trial = [*host, shutil.copy(TRIAL, folder)]
    _, notes = hunt(folder, restarted(SHELL), trial=trial, user="nobody" if os.geteuid() == 0 else None)
    assert notes == []
    assert_one_image_for_each_life(folder)


def test_a_flag_turns_images_off(folder):
    hunt(folder, restarted(SHELL), "--no-snapshots")
    assert len(set((folder / "lives").read_text().splitlines())) >= 6


def test_a_program_that_uses_the_seed_gets_it(folder):
    results, notes = hunt(folder, restarted(SHELL.replace("$name >>", "$TRIAL_SEED >>")))
    assert notes == ["note: job/1 starts cold: its command uses TRIAL_SEED"]
    assert {f"1 {seed}" for seed in results} <= set((folder / "lives").read_text().splitlines())


def billing(command, keys=""):
    return (
        f"include = {json.dumps(str(ROOT / 'scenarios/programs/bugs/cluster.toml'))}\n"
        'duration = "4s"\nworkers = []\nfaults = [{ at = "2s", for = "1s", pause = "client billing/1" }]\n'
        f'{PIPELINE}[[programs]]\nname = "billing"\ncommand = {json.dumps(command)}\n{keys}\n'
    )


@pytest.mark.parametrize("service", ["python", "kafkajs"])
def test_warm_trials_repeat_with_any_number_of_jobs(service, folder):
    def digests(jobs):
        results, notes = hunt(folder, billing(SERVICES[service].command), f"--jobs={jobs}", trials=2)
        assert notes == []
        return {seed: result["digest"] for seed, result in results.items()}

    assert digests(1) == digests(2)


def test_spring_below_a_shell_serves_http_and_consumes(folder):
    command = ["sh", "-c", '"$@" --server.port=8080; exit', "sh", *SERVICES["tomcat"].command]
    probe = "import http.client as h; c = h.HTTPConnection('localhost:8080'); c.request('GET', '/actuator/health')"
    ready = json.dumps([sys.executable, "-S", "-c", probe + "; assert b'UP' in c.getresponse().read()"])
    results, notes = hunt(folder, billing(command, f"ready = {ready}"), trial=["./deny", "unshare", TRIAL], trials=1)
    assert notes == []
    assert all(result["records_consumed"] >= 30 for result in results.values())


def test_no_image_is_on_disk_when_a_hunt_is_killed(folder):
    marker = os.urandom(16).hex()
    (folder / "job.toml").write_text(restarted(SHELL))
    command = [TRIAL, "hunt", "job.toml", "--exec", "--json", "--for=10m", "--jobs=1", "--out=out"]
    variables = {**os.environ, "MARKER": marker, "TMPDIR": folder, "HOME": folder, "XDG_CACHE_HOME": folder}
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=folder, env=variables) as process:
        for _ in range(3):
            process.stdout.readline()
        process.kill()
    assert_one_image_for_each_life(folder)
    assert [path for path in folder.rglob("*") if path.is_file() and marker.encode() in path.read_bytes()] == []


@pytest.mark.parametrize(
    ("option", "variable", "level"),
    [("-Xmx64m", "", 1), ("-XX:-TieredCompilation", "", 4), ("-Xmx64m", "-XX:TieredStopAtLevel=3", 3)],
)
def test_the_jvm_uses_c1_unless_the_user_chooses(option, variable, level, tmp_path):
    (tmp_path / "job.toml").write_text('time = "virtual"')
    java = ["java", option, "-XX:+PrintFlagsFinal", "-version"]
    command = [TRIAL, "run", "--exec", "job.toml", "--no-plots", "--", *java]
    variables = {**os.environ, "JAVA_TOOL_OPTIONS": variable}
    done = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path, env=variables)
    assert f" TieredStopAtLevel = {level} " in " ".join(done.stdout.split())
