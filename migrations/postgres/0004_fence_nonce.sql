-- A random number that identifies the last claim of the fence. On PostgreSQL a crash can lose a claim, and its token can
-- then be issued again, so a fenced write checks this number too. Other databases claim durably and leave it at 0.
ALTER TABLE activity_sku ADD COLUMN fence_nonce BIGINT NOT NULL DEFAULT 0;
