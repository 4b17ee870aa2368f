-- One row for each usage event. Its amounts are added only if this row is new.
CREATE TABLE rimrock.usage_batches (
  cluster text COLLATE "C" NOT NULL,
  time timestamptz NOT NULL,
  number bigint NOT NULL,
  life text COLLATE "C" NOT NULL,
  batch bigint NOT NULL,
  PRIMARY KEY (cluster, time, number, life)
);
CREATE INDEX usage_batches_in_order ON rimrock.usage_batches (cluster, batch);

-- Resource-seconds in the hour that begins at `time`, summed over all agents.
CREATE TABLE rimrock.usage (
  time timestamptz NOT NULL,
  offered double precision NOT NULL,
  allocated double precision NOT NULL,
  used double precision NOT NULL,
  cluster text COLLATE "C" NOT NULL,
  resource text COLLATE "C" NOT NULL,
  role text COLLATE "C" NOT NULL,
  framework_id text COLLATE "C" NOT NULL,
  framework_name text COLLATE "C" NOT NULL,
  framework_user text COLLATE "C" NOT NULL,
  principal text COLLATE "C"
);

-- The same for each agent. Rows add up: several may have the same hour and names.
CREATE TABLE rimrock.agent_usage (
  LIKE rimrock.usage,
  agent_id text COLLATE "C",
  hostname text COLLATE "C"
);
CREATE INDEX agent_usage_by_time ON rimrock.agent_usage (cluster, time);
CREATE INDEX agent_usage_by_agent_id ON rimrock.agent_usage (agent_id, time);
CREATE INDEX agent_usage_by_hostname ON rimrock.agent_usage (hostname, time);

-- A digest of the names, which may be too long for an index.
ALTER TABLE rimrock.usage ADD COLUMN digest bytea, ADD PRIMARY KEY (cluster, time, digest);
