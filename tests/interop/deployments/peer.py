"""Small TCP servers and clients. The first argument names the function to run, and the others are passed to it."""

import errno
import hashlib
import os
import signal
import socket
import socketserver
import struct
import sys
import time
from collections.abc import Callable
from functools import partial

PORT = 8080


def outcome(call: Callable[[], object]) -> object:
    try:
        return call()
    except TimeoutError:
        return "timeout"
    except socket.gaierror:
        return "unknown"
    except OSError as error:
        return errno.errorcode[error.errno or 0]


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            if line == b"abort\n":
                self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                os.close(self.connection.detach())
                return
            if line == b"digest\n":
                time.sleep(1)
                self.wfile.write(hashlib.sha256(self.rfile.read()).digest())
                return
            if line.startswith(b"POST"):
                print("applied")
            self.wfile.write(socket.gethostname().encode())


def serve(delay: str = "0") -> None:
    """Answers each line with its host name."""
    time.sleep(float(delay))
    socketserver.ThreadingTCPServer(("127.0.0.1", PORT), Handler).serve_forever()


def ask(host: str, request: bytes = b"GET /name \n") -> str:
    with socket.create_connection((host, PORT), timeout=1) as connection:
        connection.sendall(request)
        return connection.recv(100).decode() or "closed"


def names(*hosts: str) -> None:
    print(*(outcome(partial(ask, host)) for host in hosts))


def charge() -> None:
    """Makes three calls, five seconds apart, and prints how each has ended."""
    for _ in range(3):
        ask_again = time.monotonic() + 5
        print(outcome(lambda: ask("api", b"POST /charges/made-up-card \n")))
        time.sleep(ask_again - time.monotonic())
    signal.pause()


def farewell() -> None:
    """Calls the API when it starts, and again a while after SIGTERM."""
    signal.signal(signal.SIGTERM, lambda *_: None)
    names(os.environ["API"])
    signal.pause()
    time.sleep(3)
    names(os.environ["API"])


def tcp(host: str) -> None:
    """Prints what a TCP client can observe. The lines must be those that Linux gives."""
    with socket.create_connection((host, PORT)) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        print("option", connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))
        connection.sendall(b"name\n")
        print("sender", connection.recvfrom(100)[1])
        connection.sendall(b"abort\n")
        print("abort", outcome(lambda: connection.recv(1)))
    with socket.create_connection((host, PORT)) as connection:
        data = os.urandom(8 << 20)
        connection.sendall(b"digest\n")
        connection.setblocking(False)
        print("small writes", sum(connection.send(data[start : start + 10]) for start in range(0, 20_000, 10)))
        connection.setblocking(True)
        started = time.monotonic()
        connection.sendall(data[20_000:])
        print("waited for the reader", time.monotonic() - started > 0.5)
        connection.shutdown(socket.SHUT_WR)
        print("intact", connection.recv(100) == hashlib.sha256(data).digest(), connection.recv(1))
    with socket.socket() as connection:
        connection.setblocking(False)
        print("connect", outcome(lambda: connection.connect((host, PORT + 1))))
        time.sleep(1)
        print("error", errno.errorcode[connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)])
    with socket.socket() as connection:
        print("retry", errno.errorcode[connection.connect_ex((host, PORT + 1))], connection.connect_ex((host, PORT)))


def chatter(count: str) -> None:
    """Makes `count` exchanges, ten on each connection."""
    for _ in range(int(count) // 10):
        with socket.create_connection(("api", PORT)) as connection:
            for _ in range(10):
                connection.sendall(b"GET /name " + b"x" * 1000 + b"\n")
                connection.recv(100)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
