/** A repository with a Compose file, and the checkout in which the user works. */
import { chmodSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { append, type Files, PROGRAMS, type Program } from "./programs.ts";

/** What git has. A `source` is a named volume, or a path from the repository's root. */
export interface Commit {
  /** Otherwise the folder of the file names the project. */
  name: string | undefined;
  /** Of the Compose file. */
  folder: string;
  ignoresData: boolean;
  services: { [P in Program]?: { name: string; source: string; replicas: number } };
  /** In the folder of `app`. */
  config: Files;
}

export class Project {
  readonly commit: Commit;
  readonly #root: string;
  #checkout = "";
  #clones = 0;

  constructor(root: string, commit: Commit) {
    [this.#root, this.commit] = [root, commit];
    this.clone("shop", 0o022);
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

  clone(name: string, umask: number): void {
    this.#checkout = join(this.#root, `clone${++this.#clones}`, name);
    mkdirSync(join(this.#checkout, ".git"), { recursive: true });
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
    const put = (folder: string, path: string, text: string): void => {
      rmSync(join(folder, path), { force: true });
      append(folder, path, text);
    };
    const entries = Object.entries(services).map(([program, { name, source, replicas }]) => {
      const [{ image, target }, local] = [PROGRAMS[program], this.folderOf(program)];
      if (local && !existsSync(local)) put(local, ".gitkeep", "");
      const path = local ? `./${relative(dirname(this.file), local)}` : source;
      return [name, { image, volumes: [`${path}:${target}`], deploy: { replicas } }];
    });
    const file = { name, services: Object.fromEntries(entries) };
    put(dirname(this.file), "compose.yaml", JSON.stringify(file));
    put(this.#checkout, ".gitignore", ignoresData ? "*.db*\nnotes.json\n*.jpg\n*.png\n" : "");
    for (const [path, text] of Object.entries(config)) put(this.folderOf("app"), path, text);
  }
}
