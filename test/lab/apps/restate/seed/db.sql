CREATE TABLE expenses (id uuid PRIMARY KEY, owner text NOT NULL, cents integer NOT NULL, created timestamptz NOT NULL DEFAULT now());
CREATE INDEX ON expenses (owner, created);
INSERT INTO expenses SELECT gen_random_uuid(), 'employee-' || n % 40, 1000 FROM generate_series(1, 1000) n;

CREATE TABLE receipts (id uuid PRIMARY KEY, owner text NOT NULL, image text NOT NULL);

CREATE TABLE payouts (id serial PRIMARY KEY, reference text NOT NULL UNIQUE, owner text NOT NULL, cents integer NOT NULL);
