node.name: ${RIMROCK_MEMBER_NAME}
network.host: ${RIMROCK_MEMBER_NAME}
http.port: 31200
transport.port: 31300
discovery.seed_hosts: ${RIMROCK_MEMBERS}
path.data: ${MESOS_SANDBOX}/data
path.logs: ${MESOS_SANDBOX}/logs
# Remove this line for faster searches if the machines have vm.max_map_count=262144.
node.store.allow_mmap: false
xpack.security.enabled: false
