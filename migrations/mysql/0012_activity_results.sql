-- What the service processes have measured of an activity's purchases, as JSON of a bounded size. Each process merges
-- its measurements into `record`, on the condition that `version` is the one that it has read.
CREATE TABLE activity_result (
  activity_id VARCHAR(36) PRIMARY KEY,
  version BIGINT NOT NULL,
  record MEDIUMTEXT NOT NULL
) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
