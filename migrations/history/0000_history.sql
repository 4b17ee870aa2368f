-- One row for each event. `event` is the whole event; the other columns only help to find it.
-- Names and ids in them are cut to 256 characters, so that they fit into an index.
CREATE TABLE rimrock.history (
  time timestamptz NOT NULL,
  number bigint NOT NULL,
  cluster text COLLATE "C" NOT NULL,
  life text COLLATE "C" NOT NULL,
  kind text NOT NULL,
  type text NOT NULL,
  state text COLLATE "C",
  roles text[] COLLATE "C" NOT NULL,
  task_id text COLLATE "C",
  task_name text COLLATE "C",
  framework_id text COLLATE "C",
  framework_name text COLLATE "C",
  agent_id text COLLATE "C",
  hostname text COLLATE "C",
  principal text COLLATE "C",
  call text,
  labels text[] NOT NULL,
  words text NOT NULL,
  event json NOT NULL
) PARTITION BY LIST (kind);

CREATE TABLE rimrock.tasks PARTITION OF rimrock.history FOR VALUES IN ('tasks');
CREATE TABLE rimrock.frameworks PARTITION OF rimrock.history FOR VALUES IN ('frameworks');
CREATE TABLE rimrock.agents PARTITION OF rimrock.history FOR VALUES IN ('agents');
CREATE TABLE rimrock.operations PARTITION OF rimrock.history FOR VALUES IN ('operations');
CREATE TABLE rimrock.audit PARTITION OF rimrock.history FOR VALUES IN ('audit');

-- An event's time and kind never change, so one index both refuses repeats and orders pages.
ALTER TABLE rimrock.history ADD CONSTRAINT history_key PRIMARY KEY (cluster, time, number, life, kind);

CREATE INDEX tasks_by_role ON rimrock.tasks (cluster, (roles[1]), state, time, number, life);
CREATE INDEX tasks_by_id ON rimrock.tasks (task_id, cluster, time, number, life);
CREATE INDEX tasks_by_name ON rimrock.tasks (task_name, cluster, time, number, life);
CREATE INDEX history_by_state ON rimrock.history (state, cluster, time, number, life) WHERE state IS NOT NULL;
CREATE INDEX history_by_framework_id ON rimrock.history (framework_id, cluster, time, number, life) WHERE framework_id IS NOT NULL;
CREATE INDEX history_by_framework_name ON rimrock.history (framework_name, cluster, time, number, life) WHERE framework_name IS NOT NULL;
CREATE INDEX history_by_agent_id ON rimrock.history (agent_id, cluster, time, number, life) WHERE agent_id IS NOT NULL;
CREATE INDEX history_by_hostname ON rimrock.history (hostname, cluster, time, number, life) WHERE hostname IS NOT NULL;
CREATE INDEX history_by_principal ON rimrock.history (principal, cluster, time, number, life) WHERE principal IS NOT NULL;
