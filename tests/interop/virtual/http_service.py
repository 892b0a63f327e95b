"""An HTTP service that counts requests in SQLite (`serve`), and its driver, which writes to the same file (`drive`)."""

import os
import random
import sqlite3
import sys
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ADDRESS = ("127.0.0.1", 8080)


def record(writer: str) -> int:
    """Adds a row, and returns how many there are."""
    database = sqlite3.connect(os.path.join(os.environ["TRIAL_STATE"], "rows.db"), isolation_level=None)
    try:
        database.execute("BEGIN IMMEDIATE")
        database.execute("CREATE TABLE IF NOT EXISTS rows (writer TEXT)")
        database.execute("INSERT INTO rows VALUES (?)", (writer,))
        time.sleep(random.random() / 10)
        (count,) = database.execute("SELECT count(*) FROM rows").fetchone()
        database.execute("COMMIT")
        return int(count)
    finally:
        database.close()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.flush()
        # The driver has its response, and competes for the lock.
        record("service")


def drive() -> None:
    time.sleep(1)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for _ in range(10):
        opener.open(f"http://{ADDRESS[0]}:{ADDRESS[1]}/", b"").close()
        print(time.time(), record("driver"))
    time.sleep(2)
    print("rows:", record("driver"))


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        ThreadingHTTPServer(ADDRESS, Handler).serve_forever()
    else:
        drive()
