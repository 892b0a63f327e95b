"""The workers' connection to PostgreSQL, which is opened again when it breaks."""

import os
import time

import psycopg

Statement = tuple[str, list[object]]


class Store:
    def __init__(self) -> None:
        self.connection: psycopg.Connection | None = None

    def transaction(self, statements: list[Statement]) -> None:
        """Returns once the statements are committed. They must be idempotent: the reply to a commit can be lost."""
        statements = [("BEGIN", []), *statements, ("COMMIT", [])]
        if os.environ.get("RETRY") == "statement":
            # The bug: a broken connection rolls back the earlier statements, and COMMIT succeeds on the new one.
            for statement in statements:
                self.retry([statement])
        else:
            self.retry(statements)

    def retry(self, statements: list[Statement]) -> None:
        while True:
            try:
                if self.connection is None:
                    self.connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True, connect_timeout=5)
                for query, values in statements:
                    self.connection.execute(query, values)
                return
            except psycopg.OperationalError as error:
                print(f"reconnecting to the database: {str(error).splitlines()[0]}")
                if self.connection is not None:
                    self.connection.close()
                self.connection = None
                time.sleep(1)
