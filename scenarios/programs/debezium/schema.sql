CREATE TABLE orders (id serial PRIMARY KEY);
CREATE TABLE outbox (id serial PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb);
