"""Appends every request to a file, and redirects /moved. Arguments: the port and the file."""

import http.server
import json
import sys


class Recorder(http.server.BaseHTTPRequestHandler):
    def record(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        headers: dict[str, list[str]] = {}
        for name, value in self.headers.items():
            is_of_client = name in ("Connection", "Content-Length") or value.startswith(("curl/", "trial"))
            if not is_of_client:
                # Older versions of curl put no space between cookies.
                headers.setdefault(name.lower(), []).append(value.replace("; ", ";") if name == "Cookie" else value)
        line = json.dumps([self.requestline, headers, body], sort_keys=True)
        if boundary := self.headers.get_boundary():
            line = line.replace(boundary, "BOUNDARY")
        with open(sys.argv[2], "a") as file:
            print(line, file=file)
        if self.path.startswith("/moved"):
            self.send_response(307)
            self.send_header("Location", self.path.replace("/moved", "/new"))
        else:
            self.send_response(204)
        self.end_headers()

    do_GET = do_PATCH = do_POST = do_PUT = record


server = http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Recorder)
print(server.server_port, flush=True)
server.serve_forever()
