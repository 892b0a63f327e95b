"""Logs in to Kafka and to Trial in right and wrong ways, and compares what the client sees."""

import json
import os
import ssl
import subprocess
import sys
from collections.abc import Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from confluent_kafka.admin import AdminClient
from confluent_kafka.admin._scram import ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion

import differences
from cases import CASES, DIFFERS, TIMED, Step
from cluster import KAFKA_VERSION, KAFKA_VERSIONS, MODEL_VERSION, OUTPUT, Kafka, listener_list
from harness import PATIENCE, Server, eventually
from peer import PASSWORD, Peer

OBSERVED = Path(__file__).with_name("observed.json")
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
USERS = "users = [{ name = 'billing', password_env = 'SECRET' }, { name = 'audit', password_env = 'SECRET' }]"
SECURITY = f"[security]\n{USERS}\nmechanisms = {MECHANISMS}\n"
LISTENERS = {
    "plaintext": "",
    "sasl": SECURITY + "protocol = 'SASL_PLAINTEXT'",
    "expiring": SECURITY + "protocol = 'SASL_PLAINTEXT'\nmax_reauth = '1h'",
    "mutual": SECURITY + "protocol = 'SSL'\nclient_auth = 'required'",
    # Its certificates are those of another CA.
    "foreign": SECURITY + "protocol = 'SSL'\nclient_auth = 'required'",
}


class SecureKafka(Kafka):
    """One broker with all listeners. It trusts the client certificates of `client_ca`."""

    def __init__(self, client_ca: Path) -> None:
        super().__init__(OUTPUT / "logins", brokers=1)
        self.client_ca = client_ca
        self.ca = self.folder / "ca.crt"
        self.listeners: dict[str, int] = {}

    def _configure(self) -> None:
        super()._configure()
        store = self.folder / "broker.p12"
        keytool = ["keytool", "-keystore", str(store), "-storepass", "changeit"]
        generate = ["-genkeypair", "-keyalg", "EC", "-dname", "CN=localhost", "-ext", "san=dns:localhost"]
        for action in (generate, ["-exportcert", "-rfc", "-file", str(self.ca)]):
            subprocess.run(keytool + action, check=True, capture_output=True)
        added = {name: self._reserve_port() for name in ("SASL", "EXPIRING", "MUTUAL")}
        self.listeners = {"plaintext": self.ports[1]} | {name.lower(): port for name, port in added.items()}
        password = json.dumps(PASSWORD)
        modules = [
            f"plain.PlainLoginModule required user_billing={password} user_audit={password}",
            *["scram.ScramLoginModule required"] * 2,
            'oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker"',
        ]
        lines = [
            f"listener.name.{listener}.{mechanism.lower()}.sasl.jaas.config=org.apache.kafka.common.security.{module};"
            for listener in ("sasl", "expiring")
            for mechanism, module in zip(MECHANISMS, modules, strict=True)
        ]
        lines += [f"sasl.enabled.mechanisms={','.join(MECHANISMS)}", "num.network.threads=1"]
        lines += ["listener.name.expiring.connections.max.reauth.ms=3600000", "ssl.client.auth=required"]
        lines += [f"ssl.keystore.location={store}", "ssl.keystore.password=changeit"]
        lines += [f"ssl.truststore.location={self.client_ca}", "ssl.truststore.type=PEM"]
        file = self.folder / "1.properties"
        text = file.read_text().replace("listeners=", f"listeners={listener_list(added)},")
        text = text.replace("protocol.map=", "protocol.map=SASL:SASL_PLAINTEXT,EXPIRING:SASL_PLAINTEXT,MUTUAL:SSL,")
        file.write_text(text + "\n".join(lines) + "\n")

    def _launch(self) -> None:
        super()._launch()
        client = AdminClient({"bootstrap.servers": self.bootstrap, "log_level": "0"})
        for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512):
            info = ScramCredentialInfo(mechanism, 4096)
            change = UserScramCredentialUpsertion("billing", info, PASSWORD.encode())
            client.alter_user_scram_credentials([change])["billing"].result(PATIENCE)
        eventually(lambda: "closed" not in run(self.listeners["sasl"], [lambda peer: peer.scram(512)]))


def run(port: int, steps: list[Step]) -> list[str]:
    peer = Peer(port)
    try:
        for step in steps:
            step(peer)
        peer.metadata()
    except (ConnectionError, ssl.SSLError) as error:
        # Which alert is sent depends on the version of Java.
        peer.seen.append("TLS alert" if "alert" in str(error) else "closed")
    finally:
        peer.socket.close()
    return peer.seen


def observe(
    ports: Mapping[str, int], ca: Path, certificates: Mapping[str, Path | None], skipped: set[str]
) -> dict[str, list[str]]:
    seen = {
        f"{on}: {name}": run(ports[on], steps)
        for on, cases in CASES.items()
        for name, steps in cases.items()
        if name not in skipped
    }
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        for name, certificate in certificates.items():
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(ca)
            context.maximum_version = version
            if certificate:
                context.load_cert_chain(certificate)
            # In TLS 1.3 the alert follows the handshake, and a write could meet a closed socket before it is read.
            then: Step = Peer.plain if name == "valid" else lambda peer: peer.socket.recv(1)
            steps: list[Step] = [partial(Peer.encrypt, context=context), then]
            seen[f"mutual: {version.name}, {name} certificate"] = run(ports["mutual"], steps)
    return seen


def main() -> int:
    flags = differences.parser(__doc__).parse_args()
    os.environ["SECRET"] = PASSWORD
    with TemporaryDirectory() as folder, ExitStack() as stack:
        # A server that is killed leaves its credentials behind.
        os.environ["TMPDIR"] = folder
        servers = {}
        for name, security in LISTENERS.items():
            scenario = Path(folder, f"{name}.toml")
            scenario.write_text(f"cluster.brokers = 1\ncluster.version = '{MODEL_VERSION}'\n{security}\n")
            servers[name] = stack.enter_context(Server(Path(folder, name), scenario))
        ca = servers["mutual"].path("ca")
        valid, foreign = (servers[name].path("credentials") / "billing.pem" for name in ("mutual", "foreign"))
        certificates = {"valid": valid, "foreign": foreign, "no": None}
        ports = {name: int(server.bootstrap.split(":")[1]) for name, server in servers.items()}
        trial = observe(ports, ca, certificates, TIMED if flags.short else set())
        if flags.short:
            kafka = json.loads(OBSERVED.read_text())
        else:
            with SecureKafka(ca) as cluster:
                kafka = observe(cluster.listeners, cluster.ca, certificates, set())
    if flags.record and KAFKA_VERSIONS[0] == KAFKA_VERSION:
        OBSERVED.write_text(json.dumps(kafka, indent=1) + "\n")
    print(f"{len(trial)} cases")
    return differences.report(
        differences.Difference(name, kafka.get(name), seen, DIFFERS.get(name) if seen[-1] == "closed" else None)
        for name, seen in trial.items()
        if seen != kafka.get(name)
    )


if __name__ == "__main__":
    sys.exit(main())
