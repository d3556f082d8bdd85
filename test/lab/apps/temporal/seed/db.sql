CREATE USER shop PASSWORD 'shop';
CREATE DATABASE shop OWNER shop;
\connect shop
SET ROLE shop;

CREATE TABLE products (id integer PRIMARY KEY, name text NOT NULL, cents integer NOT NULL);
INSERT INTO products SELECT n, 'Product ' || n, 100 * n FROM generate_series(1, 50) n;

CREATE TABLE orders (id text PRIMARY KEY, customer text NOT NULL, product integer NOT NULL REFERENCES products);
