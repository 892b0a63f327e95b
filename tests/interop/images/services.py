"""The services whose starts from snapshots are tested and measured."""

import json
from dataclasses import dataclass
from pathlib import Path

from harness import HERE, INSTALLED
from virtual.clients import BUILT, JAVA, SOURCES

PIPELINE = '[[pipelines]]\ninput = "orders"\noutputs = ["invoices"]\nmatch = "json:order"\n'
DATABASE = f"""depends_on = ["store"]
[[programs]]
name = "store"
database = {{ kind = "postgresql", init = [{json.dumps(str(HERE / "deployments/schema.sql"))}] }}
[[pipelines]]
input = "orders"
sink = "psql -XAt -h store -U postgres -c 'SELECT id FROM orders'"
match = "json:order"
"""


@dataclass(frozen=True)
class Service:
    command: list[str]
    target: float | None
    """How many times cheaper than in 0.7.0 a trial must be. Without one, its own first trial is the baseline."""
    trials: int
    rest: str = PIPELINE


def classes(folder: Path) -> str:
    return f"{folder}:{folder}/*"


NO_DEARER = 0.9
"""Two measurements of the same work differ by about a tenth."""
SESSION = "--spring.kafka.consumer.properties.session.timeout.ms=6000"
NODE = ["env", f"NODE_PATH={BUILT}/javascript/node_modules", "node"]
SERVICES = {
    "tomcat": Service(["java", "-cp", classes(INSTALLED / "images"), "WebInvoicer"], 6, 1),
    "invoicer": Service([*JAVA, classes(BUILT / "spring"), "Invoicer"], 2.5, 1),
    "jdbc": Service([*JAVA, classes(INSTALLED / "deployments/spring"), "Service", SESSION], None, 1, DATABASE),
    "kafkajs": Service([*NODE, f"{SOURCES}/javascript/batches.js"], 1.5, 2),
    "python": Service([f"{BUILT}/python/bin/python", f"{SOURCES}/python/forwarder.py"], NO_DEARER, 3),
    "go": Service([f"{BUILT}/go/pool"], NO_DEARER, 5),
}
