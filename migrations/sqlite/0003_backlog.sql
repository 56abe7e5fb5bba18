-- 1 if the activity's queue in Redis was not empty when it was last read. A process that cannot
-- reach Redis learns from this that some of the available units are promised.
ALTER TABLE activity ADD COLUMN has_backlog BIGINT NOT NULL DEFAULT 0;
