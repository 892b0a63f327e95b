CREATE TABLE payments (order_id bigint PRIMARY KEY, amount integer NOT NULL);
CREATE TABLE shipments (order_id bigint PRIMARY KEY, customer text NOT NULL);
CREATE TABLE parcels (order_id bigint, item text, PRIMARY KEY (order_id, item));
