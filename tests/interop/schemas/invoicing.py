"""Writes an invoice for each order with Confluent's serializers. `--drop` skips the third order of each format."""

import json
import os
import signal
import sys
import threading
from collections import Counter
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, message_factory, text_format  # type: ignore[import-untyped]

# Descriptors instead of generated code, so that no protoc is needed. The first is that of order.proto.
DESCRIPTORS = """
file {
  name: "order.proto" package: "shop" syntax: "proto3"
  message_type {
    name: "Order"
    field { name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT64 }
    field { name: "items" number: 2 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".shop.Order.ItemsEntry" }
    field { name: "price" number: 3 label: LABEL_OPTIONAL type: TYPE_DOUBLE }
    nested_type {
      name: "ItemsEntry" options { map_entry: true }
      field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
      field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT32 }
    }
  }
}
file {
  name: "invoice.proto" package: "shop" syntax: "proto3" dependency: "order.proto"
  message_type { name: "Refund" }
  message_type {
    name: "Invoice"
    field { name: "order" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Order" }
    field { name: "order_id" number: 2 label: LABEL_OPTIONAL type: TYPE_INT64 }
  }
}
"""
MESSAGES = message_factory.GetMessages(text_format.Parse(DESCRIPTORS, descriptor_pb2.FileDescriptorSet()).file)
Order, Invoice = MESSAGES["shop.Order"], MESSAGES["shop.Invoice"]
AVRO = json.dumps({"type": "record", "name": "Invoice", "fields": [{"name": "order_id", "type": "long"}]})
JSON = json.dumps({"title": "Invoice", "type": "object", "required": ["order_id"]})


def main() -> None:
    registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
    formats: dict[str, tuple[Any, Any, Any]] = {
        "avro": (AvroDeserializer(registry), AvroSerializer(registry, AVRO), dict),
        "protobuf": (ProtobufDeserializer(Order, {}, registry), ProtobufSerializer(Invoice, registry), Invoice),
        "json": (JSONDeserializer(None, schema_registry_client=registry), JSONSerializer(JSON, registry), dict),
    }
    servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = Producer(servers)
    consumer = Consumer(
        {**servers, "group.id": "invoicing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    )
    consumer.subscribe([f"{name}-orders" for name in formats])
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    seen: Counter[str] = Counter()
    while not stopping.is_set():
        record = consumer.poll(0.5)
        if record is None or record.error():
            continue
        topic = str(record.topic())
        name = topic.removesuffix("-orders")
        read, write, invoice = formats[name]
        order = read(record.value(), SerializationContext(topic, MessageField.VALUE))
        if name == "protobuf":
            order = {"id": order.id, "items": dict(order.items), "price": order.price}
        if name == "avro":
            assert read(record.key(), SerializationContext(topic, MessageField.KEY)).startswith("key-")
        assert (order["items"], order["price"]) == ({"tea": 1, "cup": 2, "pot": 3}, 12.5), order
        seen[name] += 1
        if seen[name] != 3 or "--drop" not in sys.argv:
            context = SerializationContext(f"{name}-invoices", MessageField.VALUE)
            producer.produce(context.topic, write(invoice(order_id=order["id"]), context))
            producer.flush()
        consumer.commit(message=record, asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
