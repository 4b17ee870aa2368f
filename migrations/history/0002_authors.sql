-- The principal for which a built-in framework has launched the tasks.
ALTER TABLE rimrock.usage ADD COLUMN author text COLLATE "C";
ALTER TABLE rimrock.agent_usage ADD COLUMN author text COLLATE "C";
