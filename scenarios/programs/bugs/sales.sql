CREATE TABLE sales (customer text PRIMARY KEY, orders bigint NOT NULL);
CREATE TABLE counted (id bigint PRIMARY KEY);
