-- The list of dead letters, which is ordered by id. A purchase adds no entry.
CREATE INDEX IF NOT EXISTS outbox_dead ON outbox (id) WHERE next_at IS NULL;
