# Member 0 starts Ray's head, runs this script on the other members, and then runs the program.
set -eu
export PATH="/opt/ray/bin:$PATH" HOME="$PWD" RAY_AUTH_MODE=token RAY_USAGE_STATS_ENABLED=0
# Without this file, Ray contacts the clouds' metadata addresses, even with its statistics off.
echo '{}' >ray_bootstrap_config.yaml

address() { echo "$RIMROCK_MEMBER_ADDRESSES" | cut -d, -f$(($1 + 1)) | cut -d: -f1; }
export RAY_ADDRESS="$(address 0):6379" RAY_AUTH_TOKEN
options="--node-ip-address $(address "$RIMROCK_MEMBER_INDEX") --num-cpus 1 --object-store-memory 100000000"

if [ "$RIMROCK_MEMBER_INDEX" != 0 ]; then
  read -r RAY_AUTH_TOKEN
  exec ray start --block --address "$RAY_ADDRESS" $options
fi

RAY_AUTH_TOKEN=$(python -c 'import secrets; print(secrets.token_hex())')
ray start --head --port 6379 --include-dashboard false $options
for host in $(tail -n +2 "$RIMROCK_HOSTFILE" | cut -d' ' -f1); do
  echo "$RAY_AUTH_TOKEN" | $RIMROCK_RSH "$host" sh ray.sh &
done
python squares.py
