CREATE ROLE reports LOGIN;
CREATE DATABASE reports OWNER reports;

\connect reports reports
CREATE TABLE resources (id bigint, version bigint, type text NOT NULL, content jsonb, PRIMARY KEY (id, version));
