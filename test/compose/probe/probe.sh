# Describes the container to whoever connects to port 80.
{
  printf 'argument: %s\n' "$@"
  echo "$(id -u):$(id -g) in $(pwd) on $(hostname), $(ulimit -n) files"
  env | grep -vE '^(MESOS_|RIMROCK_|MARATHON_APP_ID=|LIBPROCESS_IP=)' | sort
  grep CapBnd /proc/self/status
  grep legacy /etc/hosts | tr '\t' ' '
  df -k /dev/shm /tmp | awk '$6 ~ /shm|tmp/ { print $6, $2 }'
  touch /written
  cat /app/probe.txt /app/modules/list /settings /run/secrets/token
} >/tmp/index.html 2>&1
exec httpd -f -h /tmp
