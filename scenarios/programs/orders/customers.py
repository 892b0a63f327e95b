"""Usage: customers.py FILE COUNT. Places COUNT orders, two a second, and writes the accepted ones to FILE."""

import json
import random
import sys
import time
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException


def place_order() -> int:
    order = {"customer": f"customer-{random.randrange(10)}", "amount": random.randrange(100), "items": ["tea", "cup"]}
    with closing(HTTPConnection("api:8080", timeout=15)) as api:
        api.request("POST", "/orders", json.dumps(order))
        response = api.getresponse()
        if response.status != HTTPStatus.CREATED:
            raise HTTPException(response.reason)
        return int(response.read())


def main() -> None:
    with open(sys.argv[1], "a", buffering=1) as accepted:
        for _ in range(int(sys.argv[2])):
            try:
                accepted.write(f"{place_order()}\n")
            except (OSError, HTTPException) as error:
                print(f"the order was not accepted: {error}")
            time.sleep(0.5)


if __name__ == "__main__":
    main()
