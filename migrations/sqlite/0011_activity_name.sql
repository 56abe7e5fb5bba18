-- The operator's name for the activity, or empty. It is not in `terms`, where an older process would refuse it.
ALTER TABLE activity ADD COLUMN name TEXT NOT NULL DEFAULT '';
