\set ON_ERROR_STOP on
CREATE USER reports PASSWORD 'reports';
CREATE DATABASE sales;
\connect sales

CREATE TABLE orders AS
  SELECT 'region-' || i % 8 AS region, 'product-' || i % 20 AS product, i % 97 + 3 AS amount FROM generate_series(1, 10000) i;
GRANT SELECT ON orders TO reports;
ANALYZE;
