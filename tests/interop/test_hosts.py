"""Programs as hosts of the simulated network. `deployments/run` has the long form, with more seeds and Spring."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from deployments import measure
from harness import HERE, TRIAL


def program(name, *arguments, keys=""):
    command = json.dumps([sys.executable, "-S", str(HERE / "deployments/peer.py"), *arguments])
    return f'[[programs]]\nname = "{name}"\ncommand = {command}\n{keys}\n'


def api(keys=""):
    return program("api", "serve", keys=f"ready = {{ port = 8080 }}\n{keys}")


def app(*arguments):
    return program("app", *arguments, keys='depends_on = ["api"]')


class Run:
    def __init__(self, folder, text, *flags, duration="14s", code=0):
        scenario = folder / "hosts.toml"
        scenario.write_text(f'duration = "{duration}"\ntime = "virtual"\n{text}')
        command = [TRIAL, "run", "--exec", scenario, "--json", "--no-plots", "--out", folder / "out", *flags]
        # These programs send no records, so their faults meet no load.
        strictness = [] if code else ["--no-strict"]
        done = subprocess.run([*command, *strictness], capture_output=True, text=True)
        assert done.returncode == code, done.stdout + done.stderr
        self.result = json.loads(done.stdout)
        self.messages = done.stderr
        self.files = folder / "out/hosts/0"

    def log(self, name):
        return (self.files / f"{name}.log").read_text().strip()


def test_instances_share_a_port_and_take_turns_behind_their_name(tmp_path):
    hosts = ["api", "api", "api-2", "Payments.Internal", "localhost", "apj"]
    run = Run(tmp_path, api('count = 2\naliases = ["payments.internal"]') + app("names", *hosts))
    assert run.log("app-1") == "api-1 api-2 api-2 api-1 api-1 unknown"
    assert "app/1 looked up the host name `apj`" in run.messages


def test_a_published_port_leads_to_its_program(tmp_path: Path) -> None:
    other = program("other", "serve", keys='ready = { port = 8080 }\nports = ["8080:8080"]')
    hosts = ["localhost", "host.docker.internal", "api"]
    run = Run(tmp_path, api('ports = ["8081:8080"]\ndepends_on = ["other"]') + other + app("names", *hosts))
    assert run.log("app-1") == "other-1 other-1 api-1"


def test_a_name_reaches_an_instance_that_is_up(tmp_path):
    run = Run(tmp_path, api("count = 2") + app("charge") + '[[faults]]\nat = "3s"\nkill = "client api/2"')
    assert run.log("app-1").split() == ["api-1"] * 3


@pytest.mark.parametrize("address", ["localhost:9092", "kafka:9092", "broker:29092"])
def test_the_brokers_have_fixed_addresses(address, tmp_path):
    aliases = f'cluster.aliases = ["{address}"]' if address.startswith("broker") else ""
    client = f"confluent_kafka.Producer({{'bootstrap.servers': '{address}'}})"
    code = f"import confluent_kafka; print(len({client}.list_topics(timeout=5).brokers))"
    assert Run(tmp_path, aliases, "--", sys.executable, "-c", code).log("command") == "3"


def test_sockets_behave_as_tcp_does(tmp_path):
    assert Run(tmp_path, api() + app("tcp", "api")).log("app-1").splitlines() == [
        "option 1",
        "sender None",
        "abort ECONNRESET",
        "small writes 20000",
        "waited for the reader True",
        "intact True b''",
        "connect EINPROGRESS",
        "error ECONNREFUSED",
        "retry ECONNREFUSED 0",
    ]


REQUESTS = 'from = "client app/1", to = "client api/1"'
REPLIES = 'from = "client api/1", to = "client app/1"'
PARTITION = 'partition = [["client app/1"], ["client api/1"]]'


@pytest.mark.parametrize(
    ("fault", "second_call", "applied"),
    [
        (PARTITION, "timeout", 2),
        (f"one_way = {{ {REPLIES} }}", "timeout", 2),
        (f'link = {{ {REQUESTS}, delay = "2s" }}', "timeout", 2),
        (f"link = {{ {REQUESTS}, stall = true }}", "timeout", 3),
        (f'drop = {{ {REQUESTS}, exchange = "*" }}', "timeout", 2),
        (f'drop = {{ {REPLIES}, exchange = "POST /charges", response = true }}', "timeout", 3),
        (f'hold = {{ {REQUESTS}, exchange = "*" }}', "timeout", 3),
        ('kill = "client api/1"', "ECONNREFUSED", 2),
        ('kill = "client api/1"\nwhen = "calls(app, api, POST /charges) >= 1"', "ECONNRESET", 2),
        ('pause = "client api/1"', "timeout", 3),
    ],
)
def test_a_fault_meets_the_call_that_is_made_while_it_lasts(fault, second_call, applied, tmp_path):
    run = Run(tmp_path, api() + app("charge") + f'[[faults]]\nat = "4s"\nfor = "4s"\n{fault}')
    assert run.log("app-1").split() == ["api-1", second_call, "api-1"]
    assert run.log("api-1").count("applied") == applied
    assert run.result["faults_fired"] == 1
    replay = subprocess.run([TRIAL, "replay", run.files, "--json", "--no-plots"], capture_output=True, cwd=tmp_path)
    assert json.loads(replay.stdout)["digest"] == run.result["digest"]


@pytest.mark.parametrize(
    "fault",
    [
        f'for = "2s"\n{PARTITION}',
        'partition = [["client api/1"], ["broker 1"]]',
        f'drop = {{ {REQUESTS}, exchange = "GET /charges" }}',
    ],
)
def test_a_fault_that_meets_no_traffic_takes_no_effect(fault, tmp_path):
    run = Run(tmp_path, api() + app("charge") + f'[[faults]]\nat = "1s"\n{fault}', code=2)
    assert run.log("app-1").split() == ["api-1"] * 3
    assert run.result["faults_fired"] == 0


def test_real_time_says_that_it_cannot_separate_programs(tmp_path):
    programs = 'programs = [{ name = "app", command = "sleep 60" }, { name = "api", command = "sleep 60" }]\n'
    run = Run(tmp_path, f'{programs}[[faults]]\nat = "2s"\n{PARTITION}', "--real-time", duration="3s", code=2)
    assert "in real time, programs reach each other directly" in run.messages
    assert run.result["faults_fired"] == 0


@pytest.mark.parametrize(("capture", "files"), [("false", []), ("true", ["api-1.capture.log"])])
def test_contents_are_kept_only_on_request(capture, files, tmp_path):
    run = Run(tmp_path, api(f"capture = {capture}") + app("charge"))
    kept = [path for path in run.files.rglob("*") if path.is_file()]
    assert [path.name for path in kept if b"made-up-card" in path.read_bytes()] == files


def test_a_dependency_starts_first_and_stops_last(tmp_path):
    dependent = program("app", "farewell", keys='depends_on = ["api"]\nenv = { API = "api" }')
    slow = program("api", "serve", "5", keys="ready = { port = 8080 }")
    assert Run(tmp_path, dependent + slow).log("app-1").split() == ["api-1"] * 2


@pytest.mark.parametrize("time", [["--real-time"], []], ids=["real", "virtual"])
def test_a_job_ends_before_its_dependents_start(time, tmp_path):
    text = """
        [[programs]]
        name = "app"
        command = ["cat", "${FILE}"]
        env = { FILE = "${TRIAL_STATE}/a b" }
        depends_on = ["job"]
        [[programs]]
        name = "job"
        command = 'sleep 1; echo migrated > "$TRIAL_STATE/a b"'
        ready = { exit = 0 }
    """
    assert Run(tmp_path, text, *time, duration="3s").log("app-1") == "migrated"


@pytest.mark.parametrize("fault", ["", '[[faults]]\nat = "1ms"\nkill = "broker 3"'])
def test_no_program_starts_before_the_brokers(fault, tmp_path):
    text = 'programs = [{ name = "app", command = ["bash", "-c", "exec 3<>/dev/tcp/kafka/9092 && echo open"] }]\n'
    assert Run(tmp_path, text + fault, duration="500ms").log("app-1") == "open"


@pytest.mark.parametrize("deployment", ["python-postgresql", "go-redis", "node-http"])
def test_a_seed_repeats_with_faults_between_programs(deployment, tmp_path):
    assert measure.repeats(deployment, 1, tmp_path)


def test_a_trial_does_not_wait_out_settle_while_only_a_dependency_runs(tmp_path):
    command = [TRIAL, "run", "--exec", HERE / "deployments/go-redis.toml", "--json", "--no-plots", "--out", tmp_path]
    assert json.loads(subprocess.run(command, capture_output=True, check=True).stdout)["sim_seconds"] < 60
