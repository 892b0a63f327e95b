-- Places five orders a second, each with its event in the same transaction.
WITH placed AS (INSERT INTO orders DEFAULT VALUES RETURNING id)
INSERT INTO outbox (aggregatetype, aggregateid, payload) SELECT 'order', id, json_build_object('order', id) FROM placed
\watch 0.2
