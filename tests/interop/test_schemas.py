"""Confluent's serializers against Trial's schema registry, its producers and its pipelines."""

import json
import shutil
import subprocess
import urllib.error
import urllib.request

import pytest

from harness import HERE, TRIAL, Server


def trial(*args, code=0):
    done = subprocess.run([TRIAL, *args], capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stderr + done.stdout


def edited(tmp_path, old, new):
    scenario = shutil.copytree(HERE / "schemas", tmp_path / "service") / "invoicing.toml"
    scenario.write_text(scenario.read_text().replace(old, new))
    return scenario


def test_a_service_reads_and_writes_each_format_in_real_time(tmp_path):
    output = trial("run", "--exec", HERE / "schemas/invoicing.toml", "--real-time", "--no-plots", "--out", tmp_path)
    assert json.loads((tmp_path / "invoicing/0/record.json").read_text())["verdict"] == "pass"
    assert "nothing to match" not in output


def test_a_dropped_order_is_found_in_each_format_and_repeats_without_the_schema_files(tmp_path):
    scenario = edited(tmp_path, "invoicing.py", "invoicing.py --drop")
    scenario.write_text('settle = "20s"\n' + scenario.read_text())
    # Trial runs a failure twice, and exits with 3 if the digests differ.
    trial("run", scenario, "--exec", "--no-plots", "--out", tmp_path / "out", code=1)
    kept = tmp_path / "out/invoicing/0"
    findings = json.loads((kept / "record.json").read_text())["findings"]
    assert [(finding["check"], finding["count"]) for finding in findings] == [("missing-output", 3)]
    for schema in scenario.parent.glob("order.*"):
        schema.unlink()
    assert "missing-output" in trial("replay", kept, code=1)
    assert trial("replay", kept, "--exec", code=1).splitlines()[-1].startswith("reproduced")


def test_a_template_that_does_not_fit_is_refused(tmp_path):
    output = trial("lint", edited(tmp_path, '"placed"', '"plaecd"'), code=64)
    assert "shop.Order has no field `plaecd`" in output


def test_a_later_record_that_does_not_fit_leaves_the_trial_undecided(tmp_path):
    scenario = tmp_path / "small.toml"
    scenario.write_text("""
        topics = [{ name = "t" }]
        schemas = [{ subject = "s", format = "json", text = '{"maximum": 5}' }]
        producers = [{ name = "p", topic = "t", rate = 10, value = "${id}", value_schema = "s" }]
    """)
    output = trial("run", scenario, "--seed", "0", "--no-plots", "--out", tmp_path / "out", code=2)
    assert "a record of `p` does not fit its schema" in output


def test_serializers_that_may_not_register_find_the_schemas_of_serve(tmp_path):
    # These take a second to import, which every process that collects the tests would pay.
    from confluent_kafka.schema_registry import SchemaRegistryClient, SchemaRegistryError
    from confluent_kafka.schema_registry.avro import AvroSerializer
    from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
    from confluent_kafka.serialization import SerializationContext

    from schemas.invoicing import AVRO, Order

    with Server(tmp_path, HERE / "schemas/invoicing.toml") as server:
        url = server.log.read_text().partition("schema.registry.url=")[2].split()[0]
        registry = SchemaRegistryClient({"url": url, "basic.auth.user.info": "any:thing"})
        config = {"auto.register.schemas": False}
        for latest in (False, True):
            write = ProtobufSerializer(Order, registry, {**config, "use.latest.version": latest})
            assert write(Order(id=7), SerializationContext("protobuf-orders", "value")) == b"\0\0\0\0\3\0\x08\7"
        write = AvroSerializer(registry, '"string"', conf=config)
        assert write("a", SerializationContext("avro-orders", "key")) == b"\0\0\0\0\1\2a"
        with pytest.raises(SchemaRegistryError, match="40403"):
            AvroSerializer(registry, AVRO, conf=config)({"order_id": 1}, SerializationContext("avro-orders", "value"))

        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with pytest.raises(urllib.error.HTTPError, match="403"):
            direct.open(urllib.request.Request(f"{url}/subjects", headers={"Origin": "null"}))
