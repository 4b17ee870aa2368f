/** A repository with a Compose file, and the checkout in which the user works. */
import { chmodSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { writeIndex } from "./git-index.ts";
import { append, type Files, LEDGER_FILE, PROGRAMS, type Program } from "./programs.ts";

interface Service {
  name: string;
  source: string;
  replicas: number;
  /** The part of the source that is mounted, and where. */
  part?: { source: string; target: string };
  /** The full name of its volume, if that is marked `external`. */
  external?: string;
  /** The own keys of a service NAME-test that extends this one. */
  extension?: object;
}

/** What git has. A `source` is a named volume, or a path from the repository's root. */
export interface Commit {
  /** Otherwise the folder of the file names the project. */
  name: string | undefined;
  /** Of the Compose file. */
  folder: string;
  ignoresData: boolean;
  services: { [P in Program]?: Service };
  /** In the folder of `app`. */
  config: Files;
}

export class Project {
  readonly commit: Commit;
  /** A folder that was copied from an earlier server has no repository. */
  hasGit = true;
  readonly #root: string;
  #checkout = "";
  #clones = 0;

  constructor(root: string, commit: Commit, { hasGit = true } = {}) {
    [this.#root, this.commit] = [root, commit];
    this.clone("shop", 0o022, { hasGit });
  }

  get file(): string {
    return join(this.#checkout, this.commit.folder, "compose.yaml");
  }

  get group(): string {
    return `/${this.commit.name ?? basename(dirname(this.file))}`;
  }

  /** Undefined for a named volume. */
  folderOf(program: Program): string | undefined {
    const source = this.commit.services[program]?.source;
    return source?.startsWith(".") ? join(this.#checkout, source) : undefined;
  }

  clone(name: string, umask: number, { hasGit = true } = {}): void {
    this.hasGit = hasGit;
    this.#checkout = join(this.#root, `clone${++this.#clones}`, name);
    mkdirSync(join(this.#checkout, hasGit ? ".git" : ""), { recursive: true });
    this.save();
    for (const it of readdirSync(this.#checkout, { recursive: true, withFileTypes: true }))
      chmodSync(join(it.parentPath, it.name), (it.isFile() ? 0o666 : 0o777) & ~umask);
  }

  /** As with `git mv`, a local folder comes along. */
  mount(program: Program, source: string): void {
    const old = this.folderOf(program);
    this.commit.services[program].source = source;
    const now = this.folderOf(program);
    if (old && now) renameSync(old, now);
    else if (old) rmSync(old, { recursive: true });
  }

  /** Writes the commit into the checkout. */
  save(): void {
    const { name, services, config, ignoresData } = this.commit;
    const tracked: string[] = [];
    const put = (folder: string, path: string, text: string): void => {
      tracked.push(join(folder, path));
      rmSync(join(folder, path), { force: true });
      append(folder, path, text);
    };
    const file = { name, services: {}, volumes: {} };
    for (const [program, service] of Object.entries(services)) {
      const { name, source, replicas, part, external, extension } = service;
      const [{ image, target }, local] = [PROGRAMS[program], this.folderOf(program)];
      // Many projects commit their first database.
      const [first, text] =
        program === "ledger" ? [LEDGER_FILE, "SQLite format 3\0\n"] : [".gitkeep", ""];
      if (local && !existsSync(local)) put(local, first, text);
      else if (local && existsSync(join(local, first))) tracked.push(join(local, first));
      const path = local ? `./${relative(dirname(this.file), local)}` : source;
      const mount = `${path}${part?.source ?? ""}:${target}${part?.target ?? ""}`;
      file.services[name] = { image, volumes: [mount], deploy: { replicas } };
      if (external) file.volumes[source] = { name: external, external: true };
      if (extension) file.services[`${name}-test`] = { extends: name, ...extension };
    }
    put(dirname(this.file), "compose.yaml", JSON.stringify(file));
    put(
      this.#checkout,
      ".gitignore",
      ignoresData ? "*.db*\nnotes.json\n*.jpg\n*.png\n*.php\n" : "",
    );
    for (const [path, text] of Object.entries(config)) put(this.folderOf("app"), path, text);
    if (this.hasGit) writeIndex(this.#checkout, tracked);
  }
}
