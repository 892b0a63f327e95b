"""Compares Kafka's standard authorizer with Trial's: the three ACL APIs, its decisions, and what each API needs."""

import json
import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import apis
import decisions
import differences
import management
from cluster import KAFKA_VERSION, OUTPUT, Kafka, Settings
from connection import Connection
from harness import Server

OBSERVED = Path(__file__).with_name("observed.json")
SETTINGS: Settings = {
    "auto.create.topics.enable": True,
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 1,
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
}
PARTS = {
    False: [management.observe, apis.observe, decisions.observe],
    True: [decisions.observe_clients, decisions.observe],
}
"""What is observed with each value of `allow.everyone.if.no.acl.found`."""


class AuthorizingKafka(Kafka):
    """One node, with a second listener on which an unsigned token names the user."""

    def __init__(self, allows_everyone: bool) -> None:
        module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
        settings: Settings = {
            **SETTINGS,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:admin",
            "allow.everyone.if.no.acl.found": allows_everyone,
            "sasl.enabled.mechanisms": "OAUTHBEARER",
            "listener.name.sasl.oauthbearer.sasl.jaas.config": f'{module} required unsecuredLoginStringClaim_sub="a";',
        }
        super().__init__(OUTPUT / "acls", settings, brokers=1)
        self.sasl_port = 0

    def _configure(self) -> None:
        super()._configure()
        self.sasl_port = self._reserve_port()
        file = self.folder / "1.properties"
        text = file.read_text().replace("listeners=", f"listeners=SASL://127.0.0.1:{self.sasl_port},")
        file.write_text(text.replace("protocol.map=", "protocol.map=SASL:SASL_PLAINTEXT,"))


def observe(port: int, allows_everyone: bool) -> dict[str, object]:
    admin = Connection(port, "admin")
    prefix = "allow.everyone: " if allows_everyone else ""
    return {prefix + case: seen for part in PARTS[allows_everyone] for case, seen in part(port, admin).items()}


def observe_kafka(allows_everyone: bool) -> dict[str, object]:
    with AuthorizingKafka(allows_everyone) as kafka:
        return observe(kafka.sasl_port, allows_everyone)


def observe_trial(allows_everyone: bool) -> dict[str, object]:
    lines = [
        "security = { protocol = 'SASL_PLAINTEXT', mechanisms = ['OAUTHBEARER'] }",
        f"authorizer = {{ super_users = ['admin'], allow_everyone_if_no_acl_found = {json.dumps(allows_everyone)} }}",
        "[cluster]",
        "version = '4.4'",
        "brokers = 1",
        "dedicated_controllers = 1",
        *(f'config."{key}" = {json.dumps(value)}' for key, value in SETTINGS.items()),
    ]
    with TemporaryDirectory() as folder:
        # A server that is killed leaves its credentials behind.
        os.environ["TMPDIR"] = folder
        scenario = Path(folder, "acls.toml")
        scenario.write_text("\n".join(lines))
        with Server(Path(folder), scenario) as server:
            return observe(int(server.bootstrap.split(":")[1]), allows_everyone)


def main() -> int:
    flags = differences.parser(__doc__).parse_args()
    if KAFKA_VERSION != "4.4.0":
        print("skipped: the cases need share groups and ranges of hosts")
        return 0
    kafka = json.loads(OBSERVED.read_text()) if flags.short else observe_kafka(False) | observe_kafka(True)
    if flags.record:
        OBSERVED.write_text(json.dumps(kafka, indent=1) + "\n")
    trial = observe_trial(False) | observe_trial(True)
    print(f"{len(trial)} cases")
    return differences.report(
        differences.Difference(case, kafka.get(case), trial.get(case))
        for case in kafka | trial
        if kafka.get(case) != trial.get(case)
    )


if __name__ == "__main__":
    sys.exit(main())
