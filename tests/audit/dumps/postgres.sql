-- Has the kinds of lines that pg_dump --create --clean writes on a newer server with other roles.
-- PostgreSQL database dump
\restrict abc
SET transaction_timeout = 0;
SELECT pg_catalog.set_config('search_path', '', false);
DROP DATABASE store;
CREATE DATABASE store WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'zh_CN.UTF-8';
ALTER DATABASE store OWNER TO postgres;
ALTER DATABASE store SET search_path TO 'sale';
\unrestrict abc
\connect store
CREATE SCHEMA sale;
ALTER SCHEMA sale OWNER TO "Owner";
CREATE TABLE sale.product (id integer PRIMARY KEY, stock integer NOT NULL, gone boolean GENERATED ALWAYS AS (stock < 1) STORED);
CREATE TABLE sale.orders (id text PRIMARY KEY, user_name text, live_user text UNIQUE, state text);
CREATE TABLE sale.payment (order_id text);
COPY sale.product (id, stock) FROM stdin;
1	0
\.
INSERT INTO sale.orders SELECT '8-' || n, 'old', NULL, 'paid' FROM generate_series(1, 2000) n;
CREATE FUNCTION sale.deduct() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE sale.product SET stock = stock - 1; RETURN NEW; END $$;
CREATE TRIGGER deduct BEFORE INSERT ON sale.orders FOR EACH ROW EXECUTE FUNCTION sale.deduct();
CREATE FUNCTION sale.refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'append only'; END $$;
CREATE TRIGGER keep BEFORE DELETE ON sale.orders FOR EACH ROW EXECUTE FUNCTION sale.refuse();
ALTER TABLE sale.orders ENABLE ALWAYS TRIGGER keep;
GRANT SELECT ON TABLE sale.orders TO reporting, PUBLIC;
