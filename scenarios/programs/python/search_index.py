"""The API that indexer.py writes to. It keeps its documents in the SQLite file that its argument names."""

import json
import sqlite3
import sys
import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

LARGEST_REQUEST = 256 * 1024
UPSERT = """INSERT INTO documents VALUES (:customer, :latest, :version) ON CONFLICT (customer)
            DO UPDATE SET latest = :latest, version = :version WHERE :version IS NULL OR :version > version"""


def main() -> None:
    database = sqlite3.connect(sys.argv[1], check_same_thread=False)
    database.execute("CREATE TABLE IF NOT EXISTS documents (customer TEXT PRIMARY KEY, latest INTEGER, version TEXT)")
    lock = threading.Lock()

    class Bulk(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            if len(body) > LARGEST_REQUEST:
                self.send_response_only(HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
            else:
                with lock, database:
                    database.executemany(UPSERT, json.loads(body))
                self.send_response_only(HTTPStatus.NO_CONTENT)
            self.end_headers()

    ThreadingHTTPServer(("127.0.0.1", 9200), Bulk).serve_forever(poll_interval=60)


if __name__ == "__main__":
    main()
