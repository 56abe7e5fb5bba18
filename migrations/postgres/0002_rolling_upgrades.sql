-- A process whose reader version is lower refuses to start. Only a migration that is not additive raises it.
CREATE TABLE schema_compatibility (
  min_reader_version BIGINT PRIMARY KEY
);
INSERT INTO schema_compatibility (min_reader_version) VALUES (1);

-- A process whose reader version is lower refuses the activity and skips it in background jobs.
ALTER TABLE activity ADD COLUMN min_reader_version BIGINT NOT NULL DEFAULT 1;

-- One row per Idempotency-Key of a PATCH. `id` is a hash of the key, and `fingerprint` a hash of the request body.
-- `applied_at` is NULL until the whole change has taken effect.
CREATE TABLE activity_change (
  activity_id VARCHAR(36) COLLATE "C" NOT NULL,
  id VARCHAR(36) COLLATE "C" NOT NULL,
  fingerprint VARCHAR(36) NOT NULL,
  applied_at BIGINT NULL,
  PRIMARY KEY (activity_id, id)
);

-- The leases of the db-unique-insert strategy. The lock library may have created this table already.
CREATE TABLE IF NOT EXISTS lock_lease (
  name VARCHAR(768) PRIMARY KEY,
  owner CHAR(32) NOT NULL,
  expires_at BIGINT NOT NULL,
  token BIGINT NOT NULL,
  process BIGINT NOT NULL,
  is_wanted BIGINT NOT NULL
);
