"""Settings of brokers and groups, quotas of clients, and traffic that runs into them."""

from typing import Any

from context import Call, listed, step
from wire import check

from .partitions import append, fetch_response, read_batches

BROKER_RESOURCE, GROUP_RESOURCE = 4, 32
SET, DELETE = 0, 1


@step
async def configure(call: Call) -> None:
    """Changes the settings of a broker, the cluster's `default` or the `group`. An empty value deletes a setting."""
    configs = [
        {"name": key, "value": value or None, "config_operation": SET if value else DELETE}
        for key, value in call.settings.items()
    ]
    special = {"default": (BROKER_RESOURCE, ""), "group": (GROUP_RESOURCE, call.group)}
    kind, name = special.get(call.words[0], (BROKER_RESOURCE, call.words[0]))
    resource = {"resource_type": kind, "resource_name": name, "configs": configs}
    check((await call.ask("IncrementalAlterConfigs", resources=[resource])).responses[0].error_code)


@step
async def setting(call: Call) -> str:
    """A setting of the broker `at`, as `value/source` with the source's number in DescribeConfigs."""
    resource = {"resource_type": BROKER_RESOURCE, "resource_name": call.options["at"], "configuration_keys": call.words}
    result = (await call.ask("DescribeConfigs", resources=[resource])).results[0]
    check(result.error_code)
    return listed(f"{'null' if of.value is None else of.value}/{of.config_source}" for of in result.configs)


@step
async def quota(call: Call) -> None:
    """`quota KEY VALUE` sets a quota of the `client`, the `user` or both, and `quota KEY` removes it."""
    types = {"client": "client-id", "user": "user"}
    entity = [
        {"entity_type": types[key], "entity_name": None if name == "default" else name}
        for key, name in call.options.items()
        if key in types
    ]
    key, *value = call.words
    operation = {"key": key, "value": float(value[0]) if value else 0.0, "remove": not value}
    response = await call.ask("AlterClientQuotas", entries=[{"entity": entity, "ops": [operation]}])
    check(response.entries[0].error_code)


@step
async def fill(call: Call) -> str:
    """Writes batches of one value of `size` bytes, one after the other. Tells whether any was throttled."""
    records = ["x" * call.number("size", 10_000)]
    return throttled([await append(call, records) for _ in range(int(call.words[0]))])


@step
async def drain(call: Call) -> str:
    """Fetches from offset 0 up to the given one, `max_bytes` at a time. Tells whether any fetch was throttled."""
    offset, responses = 0, []
    while offset < int(call.words[0]):
        responses.append(await fetch_response(call, offset))
        offset = read_batches(responses[-1], offset)[1]
    return throttled(responses)


def throttled(responses: list[Any]) -> str:
    return "throttled" if any(response.throttle_time_ms > 0 for response in responses) else "ok"
