-- What the service processes have measured of an activity's purchases, as JSON of a bounded size. Each process merges
-- its measurements into `record`, on the condition that `version` is the one that it has read.
CREATE TABLE activity_result (
  activity_id VARCHAR(36) COLLATE "C" PRIMARY KEY,
  version BIGINT NOT NULL,
  record TEXT NOT NULL
);
