CREATE TABLE payments (order_id integer, amount integer);
