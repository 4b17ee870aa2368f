/** Well-known images whose files are damaged if two copies run on them at once. */
export const DATABASE_IMAGE =
  /(?:^|\/)(?:postgres(?:ql)?|postgis|pgvector|timescaledb|mysql|mariadb|mongo(?:db)?|mssql\/server|clickhouse-server|(?:elastic|open)search|minio)(?:[:@]|$)/;
