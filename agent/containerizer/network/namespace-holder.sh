# As in Docker, any user may listen on low ports and ping; older kernels lack the settings. The
# shell exits if the agent dies before it has recorded it, and within a minute after the record,
# its argument, is removed.

ip link set lo up || exit
exec 2>/dev/null
echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start
echo 0 2147483647 >/proc/sys/net/ipv4/ping_group_range
echo ready
read -r _ || exit
exec </dev/null >/dev/null
while sleep 60; [ -e "$1" ]; do :; done
