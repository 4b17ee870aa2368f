#!/bin/sh
# Stores the query as a note, if there is one. Responds with all notes and the database's start.
printf 'Content-Type: application/json\r\n\r\n'
PGCONNECT_TIMEOUT=10 psql -h db -U postgres -qAt -v note="$QUERY_STRING" 2>&1 <<'END'
insert into notes select :'note' where :'note' <> '';
select json_build_object('notes', array(select note from notes order by note),
  'startedAt', pg_postmaster_start_time());
END
