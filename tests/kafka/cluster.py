"""A real Apache Kafka or a `trial serve` on free loopback ports, behind one interface.

    with Kafka(folder, {"num.partitions": 2}) as cluster:
        cluster.kill(1)

Brokers are numbered from 1, and dedicated controllers follow them. Entering the `with` block starts the cluster and
waits until it is ready. Logs stay in `folder`. Run as a program, this module prepares Kafka for quick starts.
"""

import base64
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Self

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from harness import INSTALLED, PATIENCE, ROOT, Outcome, Server, eventually
from proxy import CLIENTS, Proxies, Rule

KAFKA_VERSIONS = ("4.1.2", "4.4.0", "3.9.2")
KAFKA_VERSION = os.environ.get("KAFKA_VERSION", KAFKA_VERSIONS[0])
"""The release that is compared. `compare` sets it."""
MODEL_VERSION = KAFKA_VERSION.rpartition(".")[0]
"""Its name as a scenario's `cluster.version`."""
IS_KAFKA_3 = KAFKA_VERSION.startswith("3.")
KAFKA_HOME = (INSTALLED / f"kafka-{KAFKA_VERSION}").resolve()
CLASS_PATH = f"{KAFKA_HOME}/libs/*"
CLASS_ARCHIVE = KAFKA_HOME / "broker.jsa"
OUTPUT = ROOT / "target/kafka" / KAFKA_VERSION
"""Where the parts of the comparison keep their logs."""
LIGHT_JVM = ("-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData")
"""Options for a JVM that starts quickly and carries little load."""
CLUSTER_ID = "q1Sh-9_ISia_zwGINzRvyQ"
TRIAL_FIRST_CONTROLLER = 101
API_KEYS = {
    "Produce": 0,
    "Fetch": 1,
    "OffsetCommit": 8,
    "InitProducerId": 22,
    "AddPartitionsToTxn": 24,
    "AddOffsetsToTxn": 25,
    "EndTxn": 26,
    "WriteTxnMarkers": 27,
    "TxnOffsetCommit": 28,
    "AlterPartition": 56,
    "BrokerHeartbeat": 63,
}
ENVELOPE = 58
"""The API in which a broker forwards a client's request to the controller."""

Settings = Mapping[str, str | int | float | bool]


def rust_program(name: str) -> str:
    """The path of a program of this workspace. It is built, unless `BUILT` names a folder that has it."""
    if "BUILT" in os.environ:
        return str(Path(os.environ["BUILT"], name).resolve(strict=True))
    target = ["--package", "kafka-comparison", "--bin", name]
    command = ["cargo", "build", "--quiet", *target, "--message-format", "json-render-diagnostics"]
    messages = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout
    return str(next(filter(None, (json.loads(line).get("executable") for line in messages.splitlines()))))


class Cluster(ABC):
    """Without dedicated controllers, the first three brokers (or the first of fewer) are the controllers too."""

    name: str

    def __init__(
        self, folder: Path, settings: Settings, brokers: int, dedicated_controllers: int, racks: Sequence[str]
    ) -> None:
        self.folder = folder
        self.settings = settings
        self.brokers = list(range(1, brokers + 1))
        self.racks = racks
        """Brokers are put into these in turn."""
        self.nodes = list(range(1, brokers + dedicated_controllers + 1))
        self.controllers = self.nodes[brokers:] or self.brokers[: 3 if brokers >= 3 else 1]
        self.ports: dict[int, int] = {}
        """The port that each broker advertises."""
        self.started = 0.0
        """When the processes were first started, by `time.monotonic`."""
        self._cleanup = ExitStack()

    def __enter__(self) -> Self:
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)
        with self._cleanup:
            self._launch()
            self._cleanup = self._cleanup.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    @property
    def bootstrap(self) -> str:
        return ",".join(f"127.0.0.1:{port}" for port in self.ports.values())

    def address(self, broker: int) -> tuple[str, int]:
        return "127.0.0.1", self.ports[broker]

    @abstractmethod
    def _launch(self) -> None: ...

    @abstractmethod
    def pids(self) -> list[int]: ...

    @abstractmethod
    def controller(self) -> int | None:
        """The latest leader of the metadata quorum."""

    @abstractmethod
    def is_running(self, broker: int) -> bool:
        """Whether its process exists."""

    @abstractmethod
    def kill(self, node: int) -> None: ...

    @abstractmethod
    def stop(self, node: int) -> None:
        """Asks for a controlled shutdown, and does not wait for it."""

    @abstractmethod
    def start(self, node: int) -> None:
        """Starts a node that was killed, stopped or wiped, and does not wait until it is ready."""

    @abstractmethod
    def pause(self, node: int) -> None: ...

    @abstractmethod
    def resume(self, node: int) -> None: ...

    @abstractmethod
    def wipe(self, node: int) -> None:
        """Kills a node, and gives it a newly formatted disk."""

    @abstractmethod
    def corrupt(self, broker: int) -> None:
        """Flips a bit in one batch of each partition's log."""

    @abstractmethod
    def cut(self, one: int, other: int) -> None:
        """Loses all traffic between two nodes, or a broker and `CLIENTS`, until `mend`."""

    @abstractmethod
    def hold(self, one: int, other: int) -> None:
        """Holds all traffic between two nodes, or a broker and `CLIENTS`, and delivers it at `mend`."""

    @abstractmethod
    def hold_next(self, source: int, target: int, api: str, response: bool = False) -> None:
        """Holds the next request or response of one API, and what follows it on its connection, until `mend`."""

    @abstractmethod
    def drop(self, source: int, target: int, api: str, response: bool = False) -> None:
        """Loses the requests or responses of one API, and what follows them on their connections, until `mend`."""

    @abstractmethod
    def mend(self) -> None:
        """Ends every network fault. Connections that have lost traffic are reset."""


class Kafka(Cluster):
    """One JVM per node. Network faults need `proxied`, which puts a proxy in front of each listener."""

    name = "Kafka"

    def __init__(
        self,
        folder: Path,
        settings: Settings | None = None,
        brokers: int = 3,
        dedicated_controllers: int = 0,
        racks: Sequence[str] = (),
        proxied: bool = False,
        jvm: Sequence[str] = (*LIGHT_JVM, f"-XX:SharedArchiveFile={CLASS_ARCHIVE}"),
        log_level: str = "warn",
        class_path: str = CLASS_PATH,
    ) -> None:
        super().__init__(folder, settings or {}, brokers, dedicated_controllers, racks)
        logging = [f"defaultLogLevel={log_level}", "showDateTime=true", "dateTimeFormat=HH:mm:ss.SSS"]
        self._java = ["java", *jvm, *(f"-Dorg.slf4j.simpleLogger.{option}" for option in logging), "-cp", class_path]
        self._class_path = class_path
        self._proxied = proxied
        self._proxies: Proxies | None = None
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def data(self, node: int) -> Path:
        """A node's log directory."""
        return self.folder / "data" / str(node)

    def _launch(self) -> None:
        self._cleanup.callback(shutil.rmtree, self.folder / "data", ignore_errors=True)
        if self._proxied:
            self._proxies = Proxies()
            self._cleanup.callback(self._proxies.close)
        self._configure()
        # Only a controller's storage has the features with which the cluster starts.
        properties = self.folder / f"{self.controllers[0]}.properties"
        storage = ["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", str(properties)]
        command = ["java", *LIGHT_JVM, "-cp", self._class_path, *storage]
        formatted = subprocess.run(command, capture_output=True, text=True)
        if formatted.returncode != 0:
            raise RuntimeError(f"failed to format Kafka's storage:\n{formatted.stdout}{formatted.stderr}")
        self.data(self.controllers[0]).rename(self.folder / "data/formatted")
        self.started = time.monotonic()
        for node in self.nodes:
            self._format(node)
            self.start(node)
            self._cleanup.callback(self.kill, node)
        config = {"bootstrap.servers": self.bootstrap, "reconnect.backoff.max.ms": "200", "log_level": "0"}
        admin = AdminClient(dict(config))
        eventually(lambda: self._is_ready(admin))

    def _configure(self) -> None:
        bound: dict[int, dict[str, int]] = {node: {} for node in self.nodes}
        advertised: dict[int, dict[str, int]] = {node: {} for node in self.nodes}
        between_brokers = "INTERNAL" if self._proxied else "PLAINTEXT"
        listeners = {"PLAINTEXT": self.brokers, between_brokers: self.brokers, "CONTROLLER": self.controllers}
        for name, nodes in listeners.items():
            for node in nodes:
                port = bound[node][name] = self._reserve_port()
                advertised[node][name] = (
                    self._proxies.forward(node, port, name == "PLAINTEXT") if self._proxies else port
                )
        self.ports = {broker: advertised[broker]["PLAINTEXT"] for broker in self.brokers}
        voters = [f"{node}@127.0.0.1:{advertised[node]['CONTROLLER']}" for node in self.controllers]
        for node in self.nodes:
            roles = ["broker"] * (node in self.brokers) + ["controller"] * (node in self.controllers)
            settings: Settings = {
                "node.id": node,
                "process.roles": ",".join(roles),
                "controller.quorum.voters": ",".join(voters),
                "listeners": listener_list(bound[node]),
                "advertised.listeners": listener_list(advertised[node]),
                "listener.security.protocol.map": ",".join(f"{name}:PLAINTEXT" for name in listeners),
                "inter.broker.listener.name": between_brokers,
                "controller.listener.names": "CONTROLLER",
                "log.dirs": str(self.data(node)),
                "log.cleaner.dedupe.buffer.size": 4 << 20,
                **({"broker.rack": self.racks[(node - 1) % len(self.racks)]} if self.racks else {}),
                **self.settings,
            }
            lines = (
                f"{key}={json.dumps(value) if isinstance(value, bool) else value}\n" for key, value in settings.items()
            )
            (self.folder / f"{node}.properties").write_text("".join(lines))

    def _reserve_port(self) -> int:
        """A bound socket that does not listen keeps the port for Kafka, also while Kafka is down."""
        reservation = self._cleanup.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return int(reservation.getsockname()[1])

    def _format(self, node: int) -> None:
        """Copies what the storage tool wrote for one node, which saves starting a JVM."""
        shutil.rmtree(self.data(node), ignore_errors=True)
        shutil.copytree(self.folder / "data/formatted", self.data(node))
        directory_id = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
        meta = self.data(node) / "meta.properties"
        text = meta.read_text().replace(f"node.id={self.controllers[0]}", f"node.id={node}")
        meta.write_text(re.sub(r"directory\.id=.*", f"directory.id={directory_id}", text))

    def _is_ready(self, admin: AdminClient) -> bool:
        for node, process in self._processes.items():
            if process.poll() is not None:
                raise RuntimeError(f"Kafka node {node} did not start:\n{(self.folder / f'{node}.log').read_text()}")
        try:
            return len(admin.list_topics(timeout=2).brokers) == len(self.brokers)
        except KafkaException:
            return False

    def pids(self) -> list[int]:
        return [process.pid for process in self._processes.values()]

    def controller(self) -> int | None:
        elected = [(0, None)]
        for node in self.controllers:
            path = self.data(node) / "__cluster_metadata-0/quorum-state"
            if path.exists() and (state := json.loads(path.read_text()))["leaderId"] > 0:
                elected.append((state["leaderEpoch"], state["leaderId"]))
        return max(elected, key=lambda election: election[0])[1]

    def is_running(self, broker: int) -> bool:
        return self._processes[broker].poll() is None

    def kill(self, node: int) -> None:
        self._processes[node].kill()
        self._processes[node].wait()

    def stop(self, node: int) -> None:
        self._processes[node].terminate()

    def start(self, node: int) -> None:
        if node in self._processes:
            self._processes[node].wait(PATIENCE)
        with (self.folder / f"{node}.log").open("a") as log:
            command = [*self._java, "kafka.Kafka", str(self.folder / f"{node}.properties")]
            self._processes[node] = subprocess.Popen(command, stdout=log, stderr=log)

    def pause(self, node: int) -> None:
        self._processes[node].send_signal(signal.SIGSTOP)

    def resume(self, node: int) -> None:
        self._processes[node].send_signal(signal.SIGCONT)

    def wipe(self, node: int) -> None:
        self.kill(node)
        self._format(node)

    def corrupt(self, broker: int) -> None:
        for segment in self.data(broker).glob(f"[!_]*/{0:020}.log"):
            with segment.open("r+b") as file:
                if header := file.read(12):
                    # The last byte of the first batch's last value, if that record has no headers.
                    position = file.seek(len(header) + int.from_bytes(header[8:]) - 2)
                    flipped = file.read(1)[0] ^ 1
                    file.seek(position)
                    file.write(bytes([flipped]))

    def cut(self, one: int, other: int) -> None:
        self._add(Rule(one, other, loses=True), Rule(other, one, loses=True))

    def hold(self, one: int, other: int) -> None:
        self._add(Rule(one, other, loses=False), Rule(other, one, loses=False))

    def hold_next(self, source: int, target: int, api: str, response: bool = False) -> None:
        api_key = ENVELOPE if api == "CreateTopics" and target in self.controllers else API_KEYS[api]
        self._add(Rule(source, target, loses=False, api_key=api_key, response=response, once=True))

    def drop(self, source: int, target: int, api: str, response: bool = False) -> None:
        self._add(Rule(source, target, loses=True, api_key=API_KEYS[api], response=response))

    def mend(self) -> None:
        if self._proxies:
            self._proxies.mend()

    def _add(self, *rules: Rule) -> None:
        assert self._proxies, "network faults need `proxied=True`"
        self._proxies.add(*rules)


def listener_list(ports: Mapping[str, int]) -> str:
    return ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items())


class Trial(Cluster):
    """One `trial serve`, whose faults are injected through its control endpoint."""

    name = "Trial"

    def __init__(
        self,
        folder: Path,
        settings: Settings | None = None,
        brokers: int = 3,
        dedicated_controllers: int = 0,
        racks: Sequence[str] = (),
    ) -> None:
        super().__init__(folder, settings or {}, brokers, dedicated_controllers, racks)
        self._down: dict[int, list[int]] = {node: [] for node in self.nodes}
        self._paused: dict[int, int] = {}
        self._network: list[int] = []

    def _launch(self) -> None:
        scenario = self.folder / "cluster.toml"
        lines = ["[cluster]", f'version = "{MODEL_VERSION}"', f"brokers = {len(self.brokers)}"]
        lines += [f"zones = {json.dumps(self.racks)}"] if self.racks else []
        lines += [f"dedicated_controllers = {len(self.nodes) - len(self.brokers)}", "[cluster.config]"]
        lines += [f'"{key}" = {json.dumps(value)}' for key, value in self.settings.items()]
        scenario.write_text("\n".join(lines) + "\n")
        self.started = time.monotonic()
        self.server = self._cleanup.enter_context(Server(self.folder, scenario))
        ports = (int(address.rpartition(":")[2]) for address in self.server.bootstrap.split(","))
        self.ports = dict(zip(self.brokers, ports, strict=True))

    def judge(self) -> Outcome:
        """Ends the trial, and returns what its checks found."""
        return self.server.stop()

    def pids(self) -> list[int]:
        return [self.server.process.pid]

    def controller(self) -> int | None:
        node: int | None = self.server.state()["controller"]
        if node is None or node in self.brokers:
            return node
        return self.controllers[node - TRIAL_FIRST_CONTROLLER]

    def is_running(self, broker: int) -> bool:
        return bool(self.server.state()["brokers"][broker - 1]["state"] != "down")

    def kill(self, node: int) -> None:
        self._down[node].append(self._inject(kill=self._target(node)))

    def stop(self, node: int) -> None:
        self._down[node].append(self._inject(stop=self._target(node)))

    def start(self, node: int) -> None:
        self._end(self._down[node])

    def pause(self, node: int) -> None:
        self._paused[node] = self._inject(pause=self._target(node))

    def resume(self, node: int) -> None:
        self.server.end(self._paused.pop(node))

    def wipe(self, node: int) -> None:
        self._down[node].append(self._inject(wipe=self._target(node)))

    def corrupt(self, broker: int) -> None:
        self._inject(bit_rot=self._target(broker))

    def cut(self, one: int, other: int) -> None:
        self._network.append(self._inject(partition=[[self._target(one)], [self._target(other)]]))

    def hold(self, one: int, other: int) -> None:
        self._network.append(self._inject(link=self._link(one, other) | {"stall": True}))

    def hold_next(self, source: int, target: int, api: str, response: bool = False) -> None:
        self._network.append(self._inject(hold=self._link(source, target) | {"api": api, "response": response}))

    def drop(self, source: int, target: int, api: str, response: bool = False) -> None:
        self._network.append(self._inject(drop=self._link(source, target) | {"api": api, "response": response}))

    def mend(self) -> None:
        self._end(self._network)

    def _inject(self, **fault: object) -> int:
        return self.server.fault(fault)

    def _end(self, faults: list[int]) -> None:
        while faults:
            self.server.end(faults.pop())

    def _link(self, source: int, target: int) -> dict[str, Any]:
        return {"from": self._target(source), "to": self._target(target)}

    def _target(self, node: int) -> str:
        if node == CLIENTS:
            return "client external"
        return f"broker {node}" if node in self.brokers else f"controller {node - len(self.brokers)}"


def archive_classes() -> None:
    """Runs one node and stores the classes that it loaded. Sharing them halves the cost of starting a node."""
    with tempfile.TemporaryDirectory(dir=KAFKA_HOME) as folder:
        archive = Path(folder) / CLASS_ARCHIVE.name
        jvm = (*LIGHT_JVM, f"-XX:ArchiveClassesAtExit={archive}")
        with Kafka(Path(folder) / "cluster", brokers=1, jvm=jvm) as kafka:
            kafka.stop(1)
            eventually(lambda: not kafka.is_running(1))
        archive.rename(CLASS_ARCHIVE)


if __name__ == "__main__" and not CLASS_ARCHIVE.exists():
    archive_classes()
