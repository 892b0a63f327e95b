"""TLS and SASL.

Each `login` program uses SASL_SSL with a certificate. With each mechanism it sends two records, as many seconds
apart as its argument says, and prints their offsets. It then prints `refused` if a wrong password fails as it should.
"""

import base64
import json
import os
import re
import socket
import ssl
import struct
import subprocess
import sys

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from harness import HERE, INSTALLED, PATIENCE, TRIAL, Server

MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
PASSWORD = "correct-horse-battery"
CLAIMS = base64.urlsafe_b64encode(b'{"sub":"billing","exp":7000000000}').decode().rstrip("=")
TOKEN = f"eyJhbGciOiJub25lIn0.{CLAIMS}."
# The last two begin every unsigned token, and every key on P-256.
SECRETS = [PASSWORD, CLAIMS, "eyJhbGciOiJub25lIn0", "MIGHAgEAMBMGByqGSM49AgEG"]
SECURE = f"""
cluster.brokers = 1
topics = [{{ name = "orders" }}]
[security]
mechanisms = {MECHANISMS}
client_auth = "required"
users = [{{ name = "billing", password_env = "KAFKA_PASSWORD" }}]
"""


@pytest.fixture(autouse=True)
def secrets(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KAFKA_PASSWORD", PASSWORD)
    monkeypatch.setenv("KAFKA_TOKEN", TOKEN)


def scenario(folder, text):
    (folder / "secure.toml").write_text(text)
    return folder / "secure.toml"


def trial(*args, code=0):
    done = subprocess.run([TRIAL, *args], capture_output=True, text=True)
    output = done.stdout + done.stderr
    assert done.returncode == code, output
    assert not [secret for secret in SECRETS if secret in output]
    return output


def assert_no_secret_in(folder):
    files = [path for path in folder.rglob("*") if path.is_file()]
    assert {"traffic.bin", "scenario.toml", "record.json"} <= {path.name for path in files}
    assert not [(path, secret) for path in files for secret in SECRETS if secret.encode() in path.read_bytes()]


def login_program(client, folder):
    if client == "java":
        libs = INSTALLED / "kafka-4.1.2/libs"
        path = ":".join(map(str, [folder, *libs.glob("kafka-clients-*"), *libs.glob("slf4j-api-*")]))
        path += "".join(f":{jar}" for jar in sorted(libs.glob("jackson-*")))
        javac = ["javac", "-Xlint:all", "-Werror", "-cp", path, "-d", folder, HERE / "security/Login.java"]
        subprocess.run(javac, check=True)
        return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp", path, "Login"]
    if client == "franz-go":
        build = ["go", "build", "-C", HERE / "security", "-o", folder]
        subprocess.run(build, check=True, env=os.environ | {"CGO_ENABLED": "0"})
        return [folder / "login"]
    return ["node", HERE / "node/login.js"] if client == "kafkajs" else [sys.executable, HERE / "security/login.py"]


def log_in(client, folder, out, time=(), pause="21"):
    """Returns the folder of the kept trial."""
    program, file = login_program(client, folder), scenario(folder, SECURE + 'max_reauth = "20s"')
    output = trial("run", "--exec", file, *time, "--no-plots", "--out", folder / out, "--", *program, pause)
    printed = re.findall(r"^(?:[A-Z][A-Z0-9-]+ \d+|refused)$", output, re.M)
    assert printed == [f"{MECHANISMS[offset // 2]} {offset}" for offset in range(8)] + ["refused"], output
    assert "wrong password for billing" in output
    assert_no_secret_in(folder / out)
    return folder / out / "secure/0"


@pytest.mark.parametrize("client", ["confluent-kafka", "franz-go", "kafkajs", "java"])
def test_a_client_logs_in_and_renews_its_session_with_every_mechanism(client, tmp_path):
    traffic = (log_in(client, tmp_path, "out") / "traffic.bin").read_bytes()
    logins = re.findall(rb'"connection":(\d+),"login":{"Succeeded":{"user":"billing"', traffic)
    assert len({connection for connection in logins if logins.count(connection) > 1}) >= len(MECHANISMS)


def test_a_seed_repeats_and_recordings_of_both_times_replay(tmp_path, monkeypatch):
    real = log_in("confluent-kafka", tmp_path, "real", ["--real-time"], "0")
    first, second = (log_in("confluent-kafka", tmp_path, out) for out in ("first", "second"))
    assert (first / "traffic.bin").read_bytes() == (second / "traffic.bin").read_bytes()
    monkeypatch.delenv("KAFKA_PASSWORD")
    for kept in (real, first):
        digest = json.loads((kept / "record.json").read_text())["digest"]
        assert digest in trial("replay", kept, "--json", "--no-plots")


def test_a_failure_under_revocation_is_kept_and_shrunk_without_secrets(tmp_path, monkeypatch):
    text = f"""
        duration = "8s"
        time = "virtual"
        programs = [{{ name = "app", command = {json.dumps([sys.executable, f"{HERE}/security/careless.py"])} }}]
        faults = [{{ at = "4s", for = "3s", revoke = "billing" }}]
        {SECURE}max_reauth = "2s"
    """
    file, out = scenario(tmp_path, text), tmp_path / "out"
    output = trial("run", "--exec", file, "--no-plots", "--out", out, code=1)
    assert "gave up with [redacted] and [redacted]" in output
    assert "1 of 1 faults took effect" in output
    log = (out / "secure/0/app-1.log").read_text()
    assert "PRIVATE KEY-----\n" + "[redacted]\n" * 3 + "-----END" in log
    assert log.endswith("and [redacted]")
    assert (out / "secure/0/report.html").exists()
    files = ["--no-plots", "--out", out / "shrink", "--to", out / "shrunk.toml"]
    trial("shrink", file, "--exec", "--seed", "0", "--for", "1s", *files, code=1)
    assert_no_secret_in(out)
    # A reader of these files does not need the password.
    monkeypatch.delenv("KAFKA_PASSWORD")
    for kept in (out / "secure/0", out / "shrunk.toml"):
        assert "gave up with [redacted] and [redacted]" in trial("replay", kept, "--exec", "--no-plots", code=1)


def is_answered(connection, api=18, body=b""):
    connection.sendall(struct.pack(">ihhih", 10 + len(body), api, 0, 1, -1) + body)
    return connection.recv(1 << 14)[4:8] == (1).to_bytes(4)


def test_serve_hands_out_certificates_and_revokes_them(tmp_path):
    with Server(tmp_path, scenario(tmp_path, SECURE + 'protocol = "SSL"')) as server:
        ca, identity = server.path("ca"), server.path("credentials") / "billing.pem"
        assert identity.stat().st_mode & 0o077 == 0
        context = ssl.create_default_context(cafile=ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        context.load_cert_chain(identity)

        def connect():
            plain = socket.create_connection(server.bootstrap.split(":"), PATIENCE)
            return context.wrap_socket(plain, server_hostname="localhost")

        with connect() as earlier:
            assert is_answered(earlier)
            server.fault({"revoke": "billing"})
            with pytest.raises(ssl.SSLError, match="certificate unknown"), connect() as refused:
                refused.recv(1)
            assert is_answered(earlier)
        server.heal()

        config = {"bootstrap.servers": server.bootstrap, "security.protocol": "SSL", "ssl.ca.location": ca}
        config |= {"ssl.certificate.location": identity, "ssl.key.location": identity}
        # Each takes many TLS records.
        values = [bytes([number]) * 900_000 for number in range(3)]
        producer, consumer = Producer(config), Consumer(config | {"group.id": "audit", "enable.auto.commit": False})
        for value in values:
            producer.produce("orders", value)
        assert producer.flush(PATIENCE) == 0
        consumer.assign([TopicPartition("orders", 0, 0)])
        assert [record.value() for record in consumer.consume(3, PATIENCE)] == values
        consumer.close()
        outcome = server.stop()
    assert outcome.verdict == "pass", outcome.output
    assert not identity.parent.exists()
    assert b'"user":"CN=billing"' in (server.out / "secure/0/traffic.bin").read_bytes()
    assert_no_secret_in(tmp_path)


def test_a_password_sent_to_a_plaintext_listener_is_not_recorded(tmp_path):
    with Server(tmp_path) as server:
        with socket.create_connection(server.bootstrap.split(",")[0].split(":"), PATIENCE) as connection:
            assert is_answered(connection, 36, len(PASSWORD).to_bytes(4) + PASSWORD.encode())
        server.stop()
    assert_no_secret_in(tmp_path)


@pytest.mark.parametrize("secret", [PASSWORD, TOKEN], ids=["password", "token"])
def test_a_secret_in_the_command_is_not_kept(secret, tmp_path, monkeypatch):
    monkeypatch.delenv("KAFKA_TOKEN")
    file = scenario(tmp_path, SECURE)
    output = trial("run", file, "--exec", "--out", tmp_path / "out", "--", "echo", secret, code=64)
    assert "occurs in the scenario or its command" in output
    output = trial("run", file, "--exec", "--real-time", "--out", "real", "--", "echo", secret, code=64)
    assert "occurs in the scenario or its command" in output
    # The command may read the secret from a variable, and what it prints is redacted.
    monkeypatch.setenv("PRINTED", secret)
    command = ["sh", "-c", "printenv PRINTED; exit 1"]
    output = trial("run", file, "--exec", "--real-time", "--no-plots", "--out", "real", "--", *command, code=1)
    assert "[redacted]" in output
    assert_no_secret_in(tmp_path)


def test_a_token_that_a_variable_has_is_kept_by_its_name(tmp_path):
    trial("run", scenario(tmp_path, SECURE), "--exec", "--out", tmp_path / "out", "--", "echo", TOKEN)
    assert "${secret:KAFKA_TOKEN}" in (tmp_path / "out/secure/0/scenario.toml").read_text()
    assert_no_secret_in(tmp_path)


def test_a_quota_throttles_only_the_user_that_it_names(tmp_path):
    text = """
        cluster.brokers = 1
        topics = [{ name = "orders" }]
        quotas = [{ user = "import", producer_byte_rate = "20kB/s" }]
        [security]
        protocol = "SASL_PLAINTEXT"
        mechanisms = ["PLAIN"]
        users = [
            { name = "billing", password_env = "KAFKA_PASSWORD" },
            { name = "import", password_env = "KAFKA_PASSWORD" },
        ]
    """
    with Server(tmp_path, scenario(tmp_path, text)) as server:

        def is_throttled(user):
            events = []
            config = {"bootstrap.servers": server.bootstrap, "security.protocol": "SASL_PLAINTEXT"}
            config |= {"sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": PASSWORD}
            producer = Producer(config | {"throttle_cb": events.append})
            # Twelve seconds of the quota, of which ten pass at once.
            producer.produce("orders", b"x" * 240_000)
            assert producer.flush(PATIENCE) == 0
            producer.poll(0)
            return any(event.throttle_time > 0 for event in events)

        assert is_throttled("import")
        assert not is_throttled("billing")
        outcome = server.stop()
    assert outcome.verdict == "pass", outcome.output
