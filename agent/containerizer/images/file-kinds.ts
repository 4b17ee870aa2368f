/**
 * Sorts a writable folder into *inputs* (configuration and code, which `apply` updates) and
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
  /** The project says that it is an input. */
  readonly isDeclared?: boolean | undefined;
  /** No service can write to it now, although one may have done so earlier. */
  readonly isReadOnly?: boolean | undefined;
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
/** For a file whose content is unknown. */
const TEXT = /\.(?:txt|md|json|xml)$|^[^.]*$/i;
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
    const isDatabase = databases.has(file.path) || DATA_FILE.test(top + file.path);
    const isOwn = file.isReadOnly || (!file.isFolder && kindOf(file, top) !== "DATA");
    if (!file.isDeclared && (isDatabase || !isOwn)) continue;
    for (let at = file.path; !inputs.has(at); at = parentOf(at)) inputs.add(at);
  }
  return inputs;
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(path.lastIndexOf("/"), 0));
}

/**
 * Whether this input's absence from a later checkout means that it was deleted. An upload in
 * `public` looks like an input too, and a fresh clone lacks it.
 */
export function isRemovable(file: ProjectFile, top: string): boolean {
  if (file.git !== undefined) return file.git === "TRACKED";
  return file.isDeclared || file.isReadOnly || kindOf(file, top) === "INPUT";
}

/** LIKELY: only its place, or a common name, suggests an input. */
type Kind = "INPUT" | "LIKELY" | "DATA";

function kindOf({ path, git, head }: ProjectFile, top: string): Kind {
  const folders = (top + path).split("/");
  const name = folders.pop() ?? "";
  const placeOf = (folder: string) => FOLDERS.find(([, names]) => names.test(folder))?.[0] ?? [];
  const places = folders.flatMap(placeOf);
  const [place, isIgnored, isTracked] = [places.at(-1), git === "IGNORED", git === "TRACKED"];
  const inputIf = (is: boolean): Kind => (is ? "INPUT" : "DATA");
  const likelyIf = (is: boolean): Kind => (is ? "LIKELY" : "DATA");
  const packages = folders.findIndex((it) => PACKAGES.test(it));
  const isOwned = (folder: string): boolean => UPLOADS.test(folder) || placeOf(folder) === "DATA";
  if (packages >= 0 && !folders.slice(0, packages).some(isOwned)) return "INPUT";
  if (PLACEHOLDER.test(name)) return "DATA";
  if (folders.some((it) => UPLOADS.test(it))) {
    // Users upload files of every type, but programs have folders like `src/uploads` too.
    const isProgram = isTracked || folders.includes("src");
    const isConfig = CONFIG_FILE.test(name) || /^(?:config|settings)\.\w+$/.test(name);
    const isCode =
      CODE.test(name) || (MARKUP.test(name) && place !== undefined && place !== "DATA");
    if (isIgnored) return "DATA";
    return isProgram && isCode ? "INPUT" : likelyIf(isConfig);
  }
  if (place === "BUILD" || CONFIG_FILE.test(name) || PROJECT_FILE.test(name)) return "INPUT";
  const isText = (): boolean => (head ? !head().includes("\0") : TEXT.test(name));
  if (CONFIG_NAME.test(name) && (head ? isText() : name.includes(".")))
    return /^readme/i.test(name) ? "LIKELY" : "INPUT";
  if (CODE.test(name)) return inputIf(!isIgnored || !places.includes("DATA"));
  if (place === "DATA")
    return likelyIf(/\.ya?ml$/.test(name) && !isIgnored && !DATA_NAME.test(name));
  if (MARKUP.test(name)) {
    // An ignored folder of pages is a wiki's data, but an ignored single mount is configuration.
    const isAlone = path === "";
    return inputIf(place !== undefined || (!DATA_NAME.test(name) && (isAlone || !isIgnored)));
  }
  if (["#!", "\x7fELF"].some((it) => head?.().startsWith(it))) return "INPUT";
  if (place === "CONFIG" && isTracked) return inputIf(isText());
  if (isIgnored || DATA_NAME.test(name)) return "DATA";
  if (place === "CONFIG") return inputIf(isText());
  const isSource = place === "SOURCE" || isTracked;
  return likelyIf(isSource && !RECORDS.test(name) && (MEDIA.test(name) || isText()));
}
