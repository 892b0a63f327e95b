"""`trial init` with the images of a Compose file, for a user who has no privileges and no database."""

import json
import os
import shutil
import subprocess
import tarfile
import tempfile
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import ROOT, TRIAL

LAYOUT = ROOT / "target/containers/layout"
NOBODY = 65534
REQUEST = "curl localhost:8080/orders --json @order.json"
DOCKER = """#!/bin/sh
# Each image is an archive that is named after its id, and each of its names is a link to that.
for image; do :; done
[ -e "$HOME/images/$image" ] || { echo "No such image: $image" >&2; exit 1; }
case $2 in
inspect) readlink "$HOME/images/$image" ;;
save) cat "$HOME/images/$image" ;;
esac
"""
TOOLING = """
services:
  zookeeper: { image: confluentinc/cp-zookeeper }
  registry: { image: confluentinc/cp-schema-registry }
  ui: { image: provectuslabs/kafka-ui, ports: ["8090:8080"] }
  api: { volumes: [{ type: volume, source: shared, target: /data, volume: { subpath: api } }] }
"""
CONTAINER_SETTINGS = """
services:
  setup:
    image: busybox
    user: "1234:99"
    working_dir: /shared
    entrypoint: [sh, -c]
    command: ["echo $$(id -u) $$(id -g) $$(cat /run/secrets/word) >made"]
    secrets: [word]
    volumes: ["shared:/shared"]
  admin:
    image: busybox
    command: sh -c 'sleep 3; cp /shared/made /shared/copied; touch /up; exec sleep 1000'
    healthcheck: { test: [CMD, test, -e, /up] }
    volumes: ["shared:/shared"]
    depends_on: { setup: { condition: service_completed_successfully } }
  reader:
    image: busybox
    command: sh -c 'cat /data/copied; exec sleep 1000'
    volumes: ["shared:/data:ro"]
    depends_on: { admin: { condition: service_healthy } }
secrets: { word: { file: word.txt } }
"""
# `init` requires a record, which a deployment without a Kafka client never sends.
WITHOUT_KAFKA = "--set=measures=[]"
STEPS = """
services:
  db: { image: "postgres:17", environment: [POSTGRES_PASSWORD=example] }
  app: { image: "postgres:17", command: sleep 1000, environment: [PGHOST=db, PGUSER=postgres, PGPASSWORD=example] }
"""


class User:
    """A home folder with the order system, and a PATH with little more than Trial and a stand-in for docker."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.project = home / "orders"
        shutil.copytree(ROOT / "scenarios/programs/orders", self.project)
        (home / "images").mkdir()
        (home / "bin").mkdir()
        shutil.copy(TRIAL, home / "bin/trial")
        (home / "bin/docker").write_text(DOCKER)
        (home / "bin/docker").chmod(0o755)
        for tool in ["sh", "cat", "readlink", "true"]:
            (home / "bin" / tool).symlink_to(f"/bin/{tool}")
        self.id = NOBODY if os.getuid() == 0 else None
        if self.id:
            for folder in [home, self.project]:
                os.chown(folder, self.id, self.id)

    def add_image(self, tag: str, *names: str) -> None:
        path = self.home / "images" / tag
        subprocess.run(["skopeo", "copy", "--quiet", f"oci:{LAYOUT}:{tag}", f"docker-archive:{path}"], check=True)
        with tarfile.open(path) as archive:
            manifest = archive.extractfile("manifest.json")
            assert manifest is not None
            image_id = "sha256:" + json.load(manifest)[0]["Config"].removesuffix(".json")
        path.rename(path.with_name(image_id))
        for name in names:
            path.with_name(name).symlink_to(image_id)

    def trial(self, *arguments: str, exit_code: int = 0) -> str:
        result = subprocess.run(
            ["trial", *arguments],
            cwd=self.project,
            env={"HOME": str(self.home), "PATH": str(self.home / "bin")},
            user=self.id,
            group=self.id,
            extra_groups=[] if self.id else None,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        print(result.stdout)
        assert result.returncode == exit_code
        return result.stdout


@pytest.fixture
def user() -> Iterator[User]:
    # Another user cannot enter pytest's own folders.
    with tempfile.TemporaryDirectory() as home:
        yield User(Path(home))


@pytest.mark.timeout(1800)
def test_the_order_system_goes_from_its_compose_file_to_its_shrunk_bug(user: User) -> None:
    user.add_image("postgres", "postgres:17")
    user.add_image("redis", "redis:7")
    user.add_image("orders", "orders-api", "orders-payments", "orders_shipping")
    output = user.trial("init", "--exec", "--from", "compose.yml", "--request", REQUEST)
    assert "topic orders -> payments -> payments in postgres: 40 of 40, exactly-once" in output
    assert "warning" not in output

    output = user.trial("hunt", "scenario.toml", "--exec", "--trials=20", "--fail-fast", "--out=run", exit_code=1)
    assert "missing-output" in output
    [finding] = user.project.glob("run/findings/*.toml")
    assert len(tomllib.loads(finding.read_text())["faults"]) == 1
    assert "there is no transaction in progress" in user.trial("replay", str(finding), "--exec", exit_code=1)


def test_init_names_what_it_replaces_and_the_images_that_it_needs(user: User) -> None:
    (user.project / "compose.override.yml").write_text(TOOLING)
    output = user.trial("init", "--exec", "--from", "compose.yml", "--request", REQUEST, exit_code=64)
    for text in [
        "three brokers stand in for its Kafka",
        "service zookeeper: not run",
        "left out `subpath`",
        "service registry: Trial's schema registry stands in",
        "dashboards and monitoring are left as comments: ui",
        "docker compose -f compose.yml -f compose.override.yml pull postgres redis &&",
        "docker compose -f compose.yml -f compose.override.yml build api payments shipping",
    ]:
        assert text in output


def test_a_data_folder_that_the_user_cannot_read_is_refused(user: User) -> None:
    user.add_image("musl", "busybox")
    (user.project / "data").mkdir(mode=0)
    (user.project / "compose.yml").write_text('services: { app: { image: busybox, volumes: ["./data:/data"] } }')
    assert "hint: make it readable" in user.trial("init", "--exec", "--from", "compose.yml", exit_code=64)


def test_services_keep_their_users_volumes_and_health_checks(user: User) -> None:
    user.add_image("musl", "busybox")
    (user.project / "compose.yml").write_text(CONTAINER_SETTINGS)
    (user.project / "word.txt").write_text("hello")
    user.trial("init", "--exec", "--from", "compose.yml")
    user.trial("run", "--exec", "scenario.toml", "--out=run", WITHOUT_KAFKA)
    [log] = user.project.glob("run/**/reader-1.log")
    assert "1234 99 hello" in log.read_text()


def test_steps_run_from_the_images_of_their_services(user: User) -> None:
    user.add_image("postgres", "postgres:17")
    (user.project / "compose.yml").write_text(STEPS)
    (user.project / "seed.sql").write_text("INSERT INTO products VALUES ('green tea')")
    steps = [
        "--migrate=psql -c 'CREATE TABLE products (name text)'",
        "--seed-sql=seed.sql",
        "--seed-command=psql -c 'TABLE products'",
    ]
    user.trial("init", "--exec", "--from", "compose.yml", *steps)
    user.trial("run", "--exec", "scenario.toml", "--out=run", WITHOUT_KAFKA)
    [log] = user.project.glob("run/**/seed2-1.log")
    assert log.read_text().count("green tea") == 1


def test_a_deployment_of_images_gets_no_advice_to_use_real_time(user: User) -> None:
    user.add_image("musl", "busybox")
    service = '{ image: busybox, command: [sh, -c, "nc localhost 81; nc search 9200; exec sleep 1000"] }'
    (user.project / "compose.yml").write_text(f"services: {{ app: {service} }}")
    output = user.trial("init", "--exec", "--from", "compose.yml")
    output += user.trial("run", "--exec", "scenario.toml", "--out=run", WITHOUT_KAFKA)
    assert "add that server to the Compose file" in output and "looked up the host name `search`" in output
    assert "real time" not in output.replace("-", " ")


def test_a_failed_init_leaves_its_draft_and_its_first_starts_to_the_next(user: User) -> None:
    user.add_image("postgres", "postgres:17")
    (user.project / "compose.yml").write_text(STEPS)
    flags = ["--exec", "--from", "compose.yml"]
    assert "running the first start" in user.trial("init", *flags, "--request", REQUEST, exit_code=64)
    draft = tomllib.loads((user.project / "scenario.init/draft.toml").read_text())
    time.sleep(max(0, draft["wall_clock"] / 1000 + 1 - time.time()))
    assert "running the first start" not in user.trial("init", *flags)
    assert tomllib.loads((user.project / "scenario.toml").read_text())["wall_clock"] > draft["wall_clock"]
    assert "running the first start" not in user.trial("run", "--exec", "scenario.toml", "--out=run", WITHOUT_KAFKA)

    [date] = user.home.glob(".cache/trial/init/*")
    date.write_text(str(draft["wall_clock"] - 4 * 3_600_000))
    user.trial("init", "later.toml", *flags)
    assert "first_start_clock" not in (user.project / "later.toml").read_text()


def test_the_search_for_an_image_goes_on_past_a_docker_without_a_daemon(user: User) -> None:
    shutil.copy(user.home / "bin/docker", user.home / "bin/podman")
    (user.home / "bin/docker").write_text("#!/bin/sh\necho Cannot connect to the Docker daemon >&2; exit 1")
    (user.project / "compose.yml").write_text("services: { api: { build: ., command: sleep 1000 } }")
    output = user.trial("init", "--exec", "--from", "compose.yml", exit_code=64)
    assert "Cannot connect to the Docker daemon" in output and "podman does not have it" in output
    user.add_image("musl", "orders_api")
    user.trial("init", "--exec", "--from", "compose.yml")
    assert 'image = "orders_api"' in (user.project / "scenario.toml").read_text()


def test_a_mount_below_the_temporary_folder_does_not_hide_user_namespaces(user: User) -> None:
    (user.home / "mounted").mkdir()
    script = "mount -t tmpfs none mounted && unshare --map-user=1 --map-group=1 bin/trial doctor"
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script]
    output = subprocess.check_output(command, cwd=user.home, user=user.id, group=user.id, text=True)
    assert "ok user namespaces" in " ".join(output.split())
