-- The operator's name for the activity, or empty. It is not in `terms`, where an older process would refuse it.
ALTER TABLE activity ADD COLUMN name VARCHAR(100) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '';
