/** The project's programs, which write the same files on a laptop as in the cluster. */
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join, relative } from "node:path";

export const PROGRAMS = {
  /** Has SQLite, uploads and its configuration in one folder. */
  app: { image: "notes:1", target: "/data" },
  /** Its replicas share their uploads. */
  web: { image: "gallery:1", target: "/srv/uploads" },
  db: { image: "postgres:latest", target: "/var/lib/postgresql/data" },
  /** Has only SQLite, whose file may be mounted alone. */
  ledger: { image: "ledger:1", target: "/app/db" },
};
export type Program = keyof typeof PROGRAMS;
export const CONFIG_FILES = ["app.ini", "config.json", "conf.d/site.conf", "conf.d/mail.yaml"];
/** Only git shows that these are configuration. */
export const DATA_LIKE_FILES = ["db/init.sql", "dashboards/api.json", "passwd", "uploads/logo.png"];
/** Production's own files, although their names suggest code or configuration. */
export const CODE_LIKE_FILES = ["config.php", "files/thesis.py", "vpn.conf", "build/report.pdf"];
/** The content of those in a folder that was copied from an earlier server. */
export const IMPORTED = "imported\n";
export const LEDGER_FILE = "db.sqlite3";
/** The folder that a plan advises for it, in the project and beside the file in the container. */
export const ADVISED = "/database";

/** Where a container's files are on its machine. */
export interface View {
  readonly program: Program;
  readonly folder: string;
  /** Of `ledger`. Without a mount around it, the journal ends with the container. */
  readonly sqlite?: { file: string; journal: string; isJournalMounted: boolean };
}

/** The content of each file, by its path. */
export type Files = Record<string, string>;

export function append(folder: string, path: string, text: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  appendFileSync(join(folder, path), text);
}

/** `record` is one word. `choice` decides which files get it. */
export function write({ program, folder, sqlite }: View, record: string, choice: number): void {
  if (sqlite) {
    append("/", sqlite.journal, `${record}\n`);
    if (choice > 0) return;
    append("/", sqlite.file, textOf(sqlite.journal));
    rmSync(sqlite.journal);
    return;
  }
  const paths = {
    app: ["app.db-wal", ["app.db-wal", "notes.json", `uploads/${record}.jpg`][choice % 3]],
    web: [`${record}.${["png", "html", "yaml"][choice % 3]}`],
    db: ["base/1", "postgresql.auto.conf"],
  }[program];
  const mark = { app: "app.db", db: "PG_VERSION" }[program];
  if (mark) append(folder, mark, "");
  for (const path of paths) append(folder, path, `${record}\n`);
}

/** SQLite changes its main file only now, when it is closed. */
export function checkpoint(folder: string): void {
  append(folder, "app.db", readFileSync(join(folder, "app.db-wal"), "utf8"));
  rmSync(join(folder, "app.db-wal"));
}

export function readFolder(folder: string): { config: Files; data: Files } {
  const found = { config: {}, data: {} };
  const all = existsSync(folder) && readdirSync(folder, { recursive: true, withFileTypes: true });
  for (const it of all || []) {
    const path = relative(folder, join(it.parentPath, it.name));
    if (!it.isFile() || /^\.rimrock|\.gitkeep$/.test(path)) continue;
    const kind = CONFIG_FILES.includes(path) || DATA_LIKE_FILES.includes(path) ? "config" : "data";
    found[kind][path] = readFileSync(join(folder, path), "utf8");
  }
  return found;
}

export function dataIn({ folder, sqlite }: View): Files {
  if (!sqlite) return readFolder(folder).data;
  const text = textOf(sqlite.file) + textOf(sqlite.journal);
  return text ? { [LEDGER_FILE]: text } : {};
}

export function recordsIn(view: View): string[] {
  return Object.entries(dataIn(view)).flatMap(([path, text]) =>
    (text.match(/\S+/g) ?? []).map((record) => `${record} in ${path}`),
  );
}

function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}
