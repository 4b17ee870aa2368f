/** Well-known images whose files are damaged if two copies run on them at once. */
export const DATABASE_IMAGE = new RegExp(
  "(?:^|/)(?:postgres(?:ql)?|postgis|pgvector|pgvecto-rs|timescaledb(?:-ha)?|mariadb|influxdb|" +
    "(?:mysql|percona)(?:-server)?|mongo(?:db)?|mongodb-(?:community|enterprise)-server|" +
    "mssql/server|clickhouse-server|(?:elastic|open)search|minio)(?:[:@]|$)",
);

/** Whatever its name, an image that writes to a volume at one of these paths is a database. */
export const DATABASE_MOUNT = /^\/var\/lib\/(?:postgresql(?:\/data)?|mysql)\/?$/;

/** Where the well-known images keep their data. */
export const DATA_DIRECTORIES = [
  ...["postgresql", "mysql", "clickhouse", "influxdb", "influxdb2"].map((it) => `/var/lib/${it}`),
  ...["elasticsearch", "opensearch"].map((it) => `/usr/share/${it}/data`),
  "/bitnami",
  "/data/db",
  "/var/opt/mssql",
];
