/** How Rimrock recognizes a database. */

import { isWithin } from "../../std/paths.ts";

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
  [
    /bitnami/,
    ...["postgresql", "mysql", "mariadb", "mongodb", "minio/data"].map((it) => `/bitnami/${it}`),
  ],
  [/mongo/, "/data/db"],
  [/minio/, "/data"],
];
/** The usual mounts below one of `DATA_DIRECTORIES`. */
const INNER_DIRECTORY =
  /^\/var\/(?:lib\/postgresql\/\d+(?:\/docker)?|opt\/mssql\/data)$|\/postgres\/pgdata(?:\/data)?$/;

/** Where a database's server writes, if that is known and within `path`. `chosen`: its PGDATA. */
export function dataDirectoryIn(
  path: string,
  { image, chosen }: { image: string; chosen: unknown },
): string | undefined {
  const [, ...own] = DIRECTORIES_OF_IMAGE.find(([name]) => name.test(image)) ?? [];
  const usual = DATA_DIRECTORIES.filter((it) => /^\/(?:var|usr)\/(?!lib\/postgresql)/.test(it));
  // Another database may get the variable from a shared `env_file`.
  const isPostgres = /postg|pgvec|timescale/.test(image) || !DATABASE_IMAGE.test(image);
  const postgres =
    typeof chosen === "string" && chosen ? chosen.replace(/\/$/, "") : "/var/lib/postgresql/data";
  const found = [...(isPostgres ? [postgres] : []), ...own, ...usual].find((it) =>
    isWithin(it, path),
  );
  return found ?? (INNER_DIRECTORY.test(path) ? path : undefined);
}

/** A database in one file, which has its journal beside it. */
export const DATABASE_FILE_NAME = /\.(?:db3?|sqlite3?|s3db|duckdb)$/i;
