CREATE ROLE hapi LOGIN;
CREATE ROLE debezium LOGIN REPLICATION IN ROLE pg_read_all_data;
CREATE DATABASE hapi OWNER hapi;

\connect hapi hapi
\include /srv/opt/ca/uhn/hapi/fhir/jpa/docs/database/nonpartitioned/postgres.sql
CREATE PUBLICATION dbz_publication FOR TABLE hfj_res_ver;
