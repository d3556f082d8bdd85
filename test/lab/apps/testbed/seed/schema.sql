CREATE TABLE products (id int PRIMARY KEY, price int NOT NULL);
CREATE TABLE orders (id serial PRIMARY KEY, price int NOT NULL);
CREATE TABLE charges (id serial PRIMARY KEY, price int NOT NULL, card text CHECK (card <> ''));
INSERT INTO products SELECT n, 100 * n FROM generate_series(1, 100) AS n;
