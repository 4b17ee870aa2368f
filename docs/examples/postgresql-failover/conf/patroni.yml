scope: postgres
# Do not change this to `etcd3` with Patroni 3.0.2. After a partition, the old primary can then read
# outdated state, overwrite the new primary's lock, and discard acknowledged commits.
etcd:
  hosts: 0.etcd.stable:2379,1.etcd.stable:2379,2.etcd.stable:2379
restapi:
  listen: 0.0.0.0:8008
watchdog:
  mode: "off"

# Only the first start reads this section. Afterward, change `dcs` with `patronictl edit-config`.
bootstrap:
  initdb: [data-checksums, {encoding: UTF8}, {locale: C.UTF-8}]
  dcs:
    # A standby takes over after `ttl` seconds. Keep loop_wait + 2 * retry_timeout within it.
    ttl: 20
    loop_wait: 2
    retry_timeout: 9
    # A commit waits for a standby, even while there is none, and only that standby may take over.
    synchronous_mode: true
    synchronous_mode_strict: true
    postgresql:
      use_pg_rewind: true
      parameters:
        # A member that was down catches up from these files.
        wal_keep_size: 2GB

postgresql:
  listen: 0.0.0.0:5432
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: pgpass
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  pg_hba:
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
  # If a former primary cannot be rewound, it copies the new one.
  remove_data_directory_on_rewind_failure: true
  parameters:
    unix_socket_directories: ""
    # Give up a dead standby, and the locks of a dead client, within seconds.
    wal_sender_timeout: 10s
    wal_receiver_timeout: 10s
    tcp_keepalives_idle: 10
    tcp_keepalives_interval: 5
    tcp_keepalives_count: 3
