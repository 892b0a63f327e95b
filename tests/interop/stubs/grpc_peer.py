"""A gRPC server, or a client whose two calls overlap on one connection."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

import grpc  # type: ignore[import-untyped]


def sleep(seconds: bytes, context: grpc.ServicerContext) -> bytes:
    context.send_initial_metadata([])
    time.sleep(float(seconds))
    return b"done"


def serve() -> None:
    methods = dict.fromkeys(["Charge", "Quote"], grpc.unary_unary_rpc_method_handler(sleep))
    server = grpc.server(ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("shop.Payments", methods)])
    server.add_insecure_port("127.0.0.1:50051")
    server.start()
    server.wait_for_termination()


def call() -> None:
    channel = grpc.insecure_channel("127.0.0.1:50051", [("grpc.enable_http_proxy", 0)])
    for _ in range(4):
        charge = channel.unary_unary("/shop.Payments/Charge").future(b"1", timeout=2)
        time.sleep(0.1)
        quote = channel.unary_unary("/shop.Payments/Quote").future(b"0", timeout=2)
        print(quote.code().name, charge.code().name, flush=True)
        time.sleep(2)


if __name__ == "__main__":
    {"serve": serve, "call": call}[sys.argv[1]]()
