/**
 * Tells a writable folder's *inputs* (configuration and code, which `apply` updates) from its
 * *data* (which only seeds the volume). When in doubt, a file is data: an edit that is not sent is
 * named in the plan, whereas a database that is sent replaces production's.
 *
 * The result depends only on the file and its place in the project, so all mounts of a file agree.
 */

import { posix } from "node:path";

export interface ProjectFile {
  /** As in an archive. Each folder comes before its entries. */
  readonly path: string;
  readonly isFolder: boolean;
  readonly git?: "TRACKED" | "IGNORED" | undefined;
  /** No service can write to it, or the project says that it is an input. */
  readonly isDeclared?: boolean | undefined;
  /** Its first bytes, as latin1. */
  readonly head?: (() => string) | undefined;
}

const anyOf = (words: string): string => `(?:${words.replaceAll(" ", "|")})`;
const named = (words: string): RegExp => new RegExp(`^\\.?${anyOf(words)}$`, "i");
const ending = (words: string): RegExp => new RegExp(`\\.${anyOf(words)}$`, "i");
const withWord = (words: string): RegExp =>
  new RegExp(`(?:^|[._-])${anyOf(words)}(?:$|[._-])`, "i");

/** It says nothing about what a folder should hold. */
export const PLACEHOLDER = named("(?:git)?keep gitignore DS_Store");
/** Marks the directory of PostgreSQL, MySQL, MongoDB, LevelDB or a git repository. */
const DATABASE_MARK = /^(?:PG_VERSION|ibdata1|aria_log_control|WiredTiger|MANIFEST-\d+|HEAD)$/;
const DATA_FILE = /\.(?:db3?|sqlite3?|rdb|aof|mdb|log|pid|bak|pyc)$|-(?:wal|shm|journal)$/i;
const DATA_NAME = withWord("data db database state store dump backup history cache");
const RECORDS = ending("json jsonl ndjson csv tsv xml dat");
const CONFIG_FILE = ending("conf cfg cnf ini toml env properties hcl htaccess");
const CONFIG_NAME = withWord("conf \\w*config configuration \\w*settings env readme requirements");
const PROJECT_FILE =
  /^(?:[A-Z][a-z]+file(?:\.lock)?|(?:package|composer)(?:-lock)?\.(?:json|lock)|\.\w+rc|crontab)$/;
const CODE = ending(
  "[cm]?[jt]sx? vue svelte py rb php pl lua sh bash go rs java kt cs exs? c h cpp r jar wasm",
);
const MARKUP = ending("ya?ml html? s?css less sql erb ejs hbs j2 jinja2? twig tmpl tpl template");
const MEDIA = ending("png jpe?g gif webp avif svg ico woff2? ttf otf");

const PACKAGES = named("node_modules vendor venv site-packages");
const UPLOADS = named(".*uploads? (?:.*[_-])?media attachments sessions cache logs? tmp backups?");
const FOLDERS = [
  ["DATA", withWord("\\w*data db databases? storage state var")],
  ["CONFIG", named("conf configs? etc settings \\w+\\.d locales? i18n templates? provisioning")],
  ["BUILD", named("dist build next")],
  ["SOURCE", named("src lib bin public static assets views migrations site www html")],
] as const;

/** The paths of the inputs and of their folders. `top`: the first entry's path in the project. */
export function inputsOf(files: readonly ProjectFile[], top: string): Set<string> {
  const databases = new Set(
    files.flatMap(({ path }) => (DATABASE_MARK.test(posix.basename(path)) ? parentOf(path) : [])),
  );
  const inputs = new Set(files[0]?.isFolder ? [""] : []);
  for (const file of files) {
    if (databases.has(parentOf(file.path))) databases.add(file.path);
    const mayBeInput = !file.isFolder && !databases.has(file.path);
    if (!file.isDeclared && !(mayBeInput && isInput(file, top))) continue;
    for (let at = file.path; !inputs.has(at); at = parentOf(at)) inputs.add(at);
  }
  return inputs;
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(path.lastIndexOf("/"), 0));
}

function isInput({ path, git, head }: ProjectFile, top: string): boolean {
  const folders = (top + path).split("/");
  const name = folders.pop() ?? "";
  const kinds = folders.flatMap((it) => FOLDERS.find(([, names]) => names.test(it))?.[0] ?? []);
  const [place, isIgnored] = [kinds.at(-1), git === "IGNORED"];
  const outer = folders.find((it) => PACKAGES.test(it) || UPLOADS.test(it));
  if (outer !== undefined && PACKAGES.test(outer)) return true;
  if (DATA_FILE.test(name) || PLACEHOLDER.test(name)) return false;
  if (outer !== undefined) {
    // Users upload files of every type, but programs have folders like `src/uploads` too.
    const isProgram = git === "TRACKED" || folders.includes("src");
    const isConfig = CONFIG_FILE.test(name) || /^(?:config|settings)\.\w+$/.test(name);
    const isCode =
      CODE.test(name) || (MARKUP.test(name) && place !== undefined && place !== "DATA");
    return !isIgnored && (isConfig || (isProgram && isCode));
  }
  if (place === "BUILD" || CONFIG_FILE.test(name) || PROJECT_FILE.test(name)) return true;
  const isText = (): boolean => head?.().includes("\0") !== true;
  if (CONFIG_NAME.test(name) && (head ? isText() : name.includes("."))) return true;
  if (CODE.test(name)) return !isIgnored || !kinds.includes("DATA");
  if (place === "DATA") return /\.ya?ml$/.test(name) && !isIgnored && !DATA_NAME.test(name);
  if (MARKUP.test(name)) return place !== undefined || !DATA_NAME.test(name);
  if (["#!", "\x7fELF"].some((it) => head?.().startsWith(it))) return true;
  if (isIgnored || DATA_NAME.test(name)) return false;
  if (place === "CONFIG") return isText();
  const isSource = place === "SOURCE" || git === "TRACKED";
  return isSource && !RECORDS.test(name) && (MEDIA.test(name) || isText());
}
