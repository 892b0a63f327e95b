CREATE TABLE orders (id serial PRIMARY KEY);
CREATE TABLE outbox (id integer);
