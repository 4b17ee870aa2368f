#!/bin/sh
# Arguments are passed on to curl.
set -e
master=${RIMROCK_MASTER:-http://127.0.0.1:5050}
set -- --user-agent rimrock/0.4.0 "$@"

# The operator API: list the agents.
curl -fsS "$@" "$master/api/v1" -H 'Content-Type: application/json' -d '{"type": "GET_AGENTS"}'
echo

# The scheduler API: subscribe as a framework. The response is an endless stream of events.
curl -fsSN "$@" "$master/api/v1/scheduler" -H 'Content-Type: application/json' \
  -d '{"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "", "name": "curl"}}}'
