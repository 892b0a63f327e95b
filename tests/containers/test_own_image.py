"""Trial's own image, from its Dockerfile on the stand-in for Debian. buildah runs it, on the host's loopback."""

import json
import shutil
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness import PATIENCE, ROOT, TRIAL

STORE = ROOT / "target/containers"
BUILDAH = ["buildah", f"--root={STORE}/storage", f"--runroot={STORE}/run"]


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()


@pytest.fixture(scope="module")
def trial(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[str]]:
    """The command that runs the image's entrypoint, as its user and in its folder."""
    context = tmp_path_factory.mktemp("context")
    shutil.copy(TRIAL, context / "trial")
    image = f"localhost/trial:{uuid.uuid4()}"
    build = ["build", "--pull-never", "--isolation=chroot", "--build-arg=BASE=localhost/debian", f"--tag={image}"]
    output(*BUILDAH, *build, "--file", ROOT / "sim/packages/Dockerfile", context)
    config = json.loads(output(*BUILDAH, "inspect", "--type=image", image))["OCIv1"]["config"]
    container = output(*BUILDAH, "from", "--pull-never", image)
    run = [*BUILDAH, "run", "--isolation=chroot", container, "--"]
    try:
        assert output(*run, "id", "-u") == "1000"
        yield [*run, *config["Entrypoint"]]
    finally:
        output(*BUILDAH, "rm", container)
        output(*BUILDAH, "rmi", image)


def test_the_tour_has_the_digests_of_the_host(trial: list[str], tmp_path: Path) -> None:
    def digests(lines: str) -> list[str]:
        return sorted(json.loads(line)["digest"] for line in lines.splitlines())

    tour = ["run", "shipped:tour", "--json", "--no-plots", "--verify-every=0"]
    inside = digests(output(*trial, *tour))
    assert len(inside) >= len(list(ROOT.glob("scenarios/tour/[0-9]*.toml"))) > 0
    assert inside == digests(output(TRIAL, *tour, "--no-keep", "--out", tmp_path))


def test_serve_takes_a_record_from_outside(trial: list[str]) -> None:
    command = [*trial, "serve", "--managed", "--json", "--no-plots", "--port=0"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdin and server.stdout
        environment = json.loads(server.stdout.readline())["environment"]
        producer = Producer({"bootstrap.servers": environment["KAFKA_BOOTSTRAP_SERVERS"]})
        producer.produce("orders", b"one")
        assert producer.flush(PATIENCE) == 0
        server.stdin.close()
        result = json.loads(server.stdout.readline())
    assert (server.returncode, result["verdict"], result["records_acked"]) == (0, "pass", 1)
