/**
 * Sorts a writable folder into *inputs*, which `apply` updates, and *data*, which only seeds the
 * volume. In a checkout, git decides. Elsewhere names do, and a doubtful file is data: an edit that
 * is not sent gets a warning, whereas data that is sent replaces production's.
 */

import { posix } from "node:path";

export interface ProjectFile {
  /** As in an archive. Each folder comes before its entries. */
  readonly path: string;
  readonly isFolder: boolean;
  /** A folder is tracked if a file in it is. A `.gitignore` counts without a checkout too. */
  readonly git?: "TRACKED" | "IGNORED";
  /** `x-rimrock.sync` lists this path, or a folder above it. */
  readonly synced?: "ITSELF" | "FOLDER";
  /** No service can write to it now, although one may have done so earlier. */
  readonly isReadOnly?: boolean;
  /** It was sent as data, which a guess from its name must not overrule. */
  readonly wasData?: boolean;
  /** Its first bytes, as latin1. */
  readonly head?: () => string;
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
const DATABASE_FILE = ending("db3? sqlite3? duckdb rdb aof mdb");
const JOURNAL = /[.-](?:wal|shm|journal)$/i;
const SCRATCH_FILE = ending("log pid bak pyc");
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
const BUILT = new RegExp(
  `${PACKAGES.source}|^(?:dist|_?build|target|_site|\\.(?:next|nuxt|svelte-kit))$`,
  "i",
);
const UPLOADS = named(".*uploads? (?:.*[_-])?media attachments sessions cache logs? tmp backups?");
const FOLDERS = [
  ["DATA", withWord("\\w*data db databases? storage state var")],
  ["CONFIG", named("conf configs? etc settings \\w+\\.d locales? i18n templates? provisioning")],
  ["SOURCE", named("src lib bin public static assets views migrations site www html")],
] as const;

export interface Sorting {
  /** The first entry's path in the project. */
  readonly top: string;
  readonly isCheckout: boolean;
}

/** The paths of the inputs and of their folders. */
export function inputsOf(
  files: readonly ProjectFile[],
  { top, isCheckout }: Sorting,
): { readonly inputs: Set<string>; readonly databases: ReadonlySet<string> } {
  const byPath = new Map(files.map((it) => [it.path, it]));
  const databases = new Set(
    files.flatMap(({ path }) => (DATABASE_MARK.test(posix.basename(path)) ? parentOf(path) : [])),
  );
  const isDatabase = ({ path, isFolder, synced, head }: ProjectFile): boolean => {
    if (isFolder) return false;
    const isJournal = JOURNAL.test(top + path);
    // A DNS zone is text with a database's name.
    const mayBeText = synced === "ITSELF" || (synced && path.endsWith(".db") && head?.());
    if (DATABASE_FILE.test((top + path).replace(JOURNAL, "")))
      return !mayBeText || head?.().includes("\0") !== false;
    const main = isJournal ? byPath.get(path.replace(JOURNAL, "")) : undefined;
    return (main?.head ?? head)?.().startsWith("SQLite format 3\0") === true;
  };
  const withSources = foldersWithSources(files);
  const isBuilt = (path: string): boolean => {
    const folders = (top + path).split("/").slice(0, -1);
    const at = folders.findIndex((it) => BUILT.test(it));
    if (at < 0 || folders.slice(0, at).some(holdsData)) return false;
    if (!PACKAGES.test(folders[at] ?? "") && folders.slice(at).some(holdsData)) return false;
    // A build lies beside its sources. Among the files of an app's users, it is one of those.
    const parent = folders.slice(0, at).join("/");
    const isAbove = at < top.split("/").length;
    return !isCheckout || isAbove || withSources.has(parent.slice(top.length));
  };
  const isInput = (file: ProjectFile): boolean => {
    if (file.synced || file.isReadOnly) return true;
    if (file.isFolder) return false;
    if (file.git === "TRACKED") return true;
    if (SCRATCH_FILE.test(top + file.path)) return false;
    return isBuilt(file.path) || (!isCheckout && !file.wasData && isInputByName(file, top));
  };
  const inputs = new Set(files[0]?.isFolder ? [""] : []);
  for (const file of files) {
    if (databases.has(parentOf(file.path)) || isDatabase(file)) databases.add(file.path);
    if (databases.has(file.path) || !isInput(file)) continue;
    for (let at = file.path; !inputs.has(at); at = parentOf(at)) inputs.add(at);
  }
  return { inputs, databases };
}

function foldersWithSources(files: readonly ProjectFile[]): ReadonlySet<string> {
  const folders = new Set<string>();
  for (const { path, git, isFolder } of files) {
    if (git !== "TRACKED" || isFolder || PLACEHOLDER.test(posix.basename(path))) continue;
    for (let at = parentOf(path); !folders.has(at); at = parentOf(at)) folders.add(at);
  }
  return folders;
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(path.lastIndexOf("/"), 0));
}

function placeOf(folder: string): (typeof FOLDERS)[number][0] | undefined {
  return FOLDERS.find(([, names]) => names.test(folder))?.[0];
}

function holdsData(folder: string): boolean {
  return UPLOADS.test(folder) || placeOf(folder) === "DATA";
}

function isInputByName({ path, git, head }: ProjectFile, top: string): boolean {
  const folders = (top + path).split("/");
  const name = folders.pop() ?? "";
  const places = folders.flatMap((it) => placeOf(it) ?? []);
  const [place, isIgnored] = [places.at(-1), git === "IGNORED"];
  if (PLACEHOLDER.test(name) || JOURNAL.test(name)) return false;
  if (folders.some((it) => UPLOADS.test(it))) {
    // Users upload files of every type, but programs have folders like `src/uploads` too.
    const isConfig = CONFIG_FILE.test(name) || /^(?:config|settings)\.\w+$/.test(name);
    const isCode = CODE.test(name) || (MARKUP.test(name) && place !== "DATA");
    return !isIgnored && (isConfig || (isCode && folders.includes("src")));
  }
  if (CONFIG_FILE.test(name) || PROJECT_FILE.test(name)) return true;
  const isText = (): boolean => (head ? !head().includes("\0") : TEXT.test(name));
  if (CONFIG_NAME.test(name) && (head ? isText() : name.includes("."))) return true;
  if (CODE.test(name)) return !isIgnored || !places.includes("DATA");
  if (place === "DATA") return /\.ya?ml$/.test(name) && !isIgnored && !DATA_NAME.test(name);
  // An ignored folder of pages is a wiki's data, but an ignored single mount is configuration.
  if (MARKUP.test(name))
    return place !== undefined || (!DATA_NAME.test(name) && (path === "" || !isIgnored));
  if (["#!", "\x7fELF"].some((it) => head?.().startsWith(it))) return true;
  if (isIgnored || DATA_NAME.test(name)) return false;
  if (place === "CONFIG") return isText();
  return place === "SOURCE" && !RECORDS.test(name) && (MEDIA.test(name) || isText());
}
