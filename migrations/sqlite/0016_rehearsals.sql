-- A copy of the setting `rehearsal`, for lists and jobs.
ALTER TABLE activity ADD COLUMN is_rehearsal BIGINT NOT NULL DEFAULT 0;
-- What a rehearsal's orders have added to its results, as JSON. It is stored before they are deleted.
ALTER TABLE activity_result ADD COLUMN order_summary TEXT NULL;
