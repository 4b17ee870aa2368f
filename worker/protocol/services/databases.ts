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

/** The first word of a command that starts such an image's server. An option goes to the server. */
export const SERVER_PROGRAM =
  /^(?:-|(?:\S*\/)?(?:docker-entrypoint\.sh|postgres|mysqld|mariadbd|mongod|influxd|minio|server)(?:\s|$))/;

const DIRECTORIES_OF_IMAGE: readonly (readonly [RegExp, ...string[]])[] = [
  [/bitnami/, ...["postgresql", "mysql", "mariadb", "mongodb"].map((it) => `/bitnami/${it}`)],
  [/timescaledb-ha/, "/home/postgres/pgdata/data"],
  [/mongo/, "/data/db"],
  [/minio/, "/data"],
];

/** Where this database's server writes. `chosen`: its variable PGDATA. */
export function dataDirectoriesOf(image: string, chosen: unknown): readonly string[] {
  const [, ...own] = DIRECTORIES_OF_IMAGE.find(([name]) => name.test(image)) ?? [];
  const usual = DATA_DIRECTORIES.filter((it) => /^\/(?:var|usr)\//.test(it));
  // The other databases may get the variable from a shared `env_file`.
  const postgres = typeof chosen === "string" && chosen ? chosen : "/var/lib/postgresql/data";
  return [postgres.replace(/\/$/, ""), ...own, ...usual.filter((it) => !it.endsWith("postgresql"))];
}

/** A database in one file, which has its journal beside it. */
export const DATABASE_FILE_NAME = /\.(?:db3?|sqlite3?|s3db|duckdb)$/i;
