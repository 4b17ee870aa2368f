/** Works on a Compose project at random, and follows the advice that plans print. */
import { existsSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DataWorld } from "../world.ts";
import { imitateDocker } from "./docker.ts";
import {
  CONFIG_FILES,
  checkpoint,
  DATA_LIKE_FILES,
  type Files,
  type Program,
  readFolder,
  write,
} from "./programs.ts";
import { Project } from "./project.ts";
import { importFolder, SHAPES } from "./shapes.ts";
import { ComposeSite } from "./site.ts";

const STEPS = 5;
const WEIGHTS = {
  ...{ edit: 3, runLocally: 3, clone: 2, applyAgain: 1, moveFile: 1, renameProject: 1, fault: 2 },
  ...{ renameService: 1, renameVolume: 2, scale: 1, rollback: 2, delete: 1, wipe: 1, publish: 1 },
};
const SOURCES = {
  app: ["./data", "./appdata", "./server"],
  web: ["uploads", "photos", "./uploads"],
  db: ["pgdata", "pg", "./pgdata"],
};
/** What the trace omits from the output of commands. */
const BOILERPLATE =
  /^(rimrock: note: \S+ stays.*(\n {2}.*)*|(Deployment|\s*(To send|labels|container\.|files\.|warning: On agent)).*)/gm;

export async function runComposeModel(
  seed: number,
  script = (user: User) => user.work(),
): Promise<readonly string[]> {
  const world = new DataWorld(seed);
  const root = mkdtempSync(join(existsSync("/dev/shm") ? "/dev/shm" : realpathSync(tmpdir()), "r"));
  const registry = { newest: 1 };
  const restoreDocker = imitateDocker(() => registry.newest);
  try {
    return await world.traceOf(seed, () => script(new User(world, root, registry)));
  } finally {
    restoreDocker();
    rmSync(root, { recursive: true, force: true, maxRetries: 3 });
  }
}

export class User {
  readonly site: ComposeSite;
  readonly project: Project;
  /** Whether the user takes data over before the change or after it. Undefined: at random. */
  renamesFirst: boolean | undefined;
  readonly #root: string;
  readonly #registry: { newest: number };
  /** The configurations that were applied. A rollback may bring back any of them. */
  readonly #history: Files[] = [];
  /** The files that were applied without git. Deleting one need not remove it. */
  readonly #untracked = new Set<string>();
  /** What the cluster runs, unless another command has changed that since. */
  #applied: { commit: string; config: Files } | undefined;
  /** A rollback has undone a change of names, which the next `apply` makes again. */
  #hasOldNames = false;
  #hasFaults = false;
  #count = 0;

  constructor(world: DataWorld, root: string, registry: { newest: number }) {
    [this.site, this.#root, this.#registry] = [new ComposeSite(world, root), root, registry];
    const programs = this.pick([["app"], ["app"], ["app", "web"], ["app", "db"]]);
    const serviceOf = (name: Program) => ({ name, source: this.pick(SOURCES[name]), replicas: 1 });
    this.project = new Project(root, {
      name: this.pick(["shop", "shop", undefined]),
      folder: ".",
      ignoresData: this.pick([true, false]),
      services: Object.fromEntries(programs.map((it) => [it, serviceOf(it)])),
      config: { "app.ini": "first", "conf.d/site.conf": "first" },
    });
  }

  /** The shapes have their own dice, so that a seed without them keeps its sequence. */
  async work({ hasShapes = true } = {}): Promise<void> {
    const { world, oracle } = this.site;
    // Each seed omits some actions, so that the others meet more often.
    const actions = Object.entries(WEIGHTS).flatMap(([name, weight]) =>
      Array(name === "edit" ? weight : weight * this.pick([0, 1, 1, 2])).fill(name),
    );
    const shapes = hasShapes ? SHAPES.filter(() => world.pick("shape", [true, false])) : [];
    if (hasShapes && world.pick("shape", [true, false, false])) importFolder(this);
    if (this.pick([true, true, false])) this.runLocally();
    await this.apply();
    await this.check();
    for (let step = 0; step < STEPS; step++) {
      const shape = world.pick("shape", [true, false, false]) && shapes.length > 0;
      await (shape ? world.pick("shape", shapes)(this) : this[this.pick(actions)]());
      await world.sleep(this.pick([0, 1_000, 8_000]));
      for (const writer of oracle.writers) oracle.append(writer);
    }
    if (!this.project.hasGit) this.clone();
    await this.apply();
    await this.check();
  }

  async edit(path = this.pick(CONFIG_FILES), isDeleted = this.pick([true, false, false])) {
    const { config } = this.project.commit;
    if (isDeleted && path in config && path !== "app.ini") {
      rmSync(join(this.project.folderOf("app"), path));
      delete config[path];
    } else config[path] = `edit ${++this.#count}`;
    this.site.world.note(`> ${path in config ? "edit" : "delete"} ${path}`);
    await this.apply();
  }

  runLocally(): void {
    this.site.world.note("> run the project locally");
    for (const program of this.programs) {
      const folder = this.project.folderOf(program);
      if (folder) write({ program, folder }, `local${++this.#count}`, this.pick([0, 1, 2]));
    }
    if (this.pick([true, true, false])) checkpoint(this.project.folderOf("app"));
  }

  clone(): void {
    const name = this.project.commit.name ? this.pick(["shop", "work"]) : "shop";
    this.site.world.note(`> clone into ${name}`);
    this.project.clone(name, this.pick([0o002, 0o022, 0o077]));
  }

  publish(): void {
    this.site.world.note(`> image ${++this.#registry.newest} is published`);
  }

  fault(): void {
    this.#hasFaults = true;
    this.site.injectFault();
  }

  /** The same commit, whatever has happened to the checkout. */
  async applyAgain(): Promise<void> {
    const { oracle } = this.site;
    await this.converge();
    const { starts } = oracle;
    await this.apply();
    await this.check();
    if (oracle.starts > starts) throw new Error("RESTARTED: the commit has not changed");
  }

  moveFile(): Promise<void> {
    const { commit } = this.project;
    return this.reorganize("move the Compose file", () => {
      rmSync(this.project.file);
      commit.folder = commit.folder === "." ? "ops" : ".";
    });
  }

  renameProject(name = this.project.group === "/shop" ? "store" : "shop"): Promise<void> {
    return this.reorganize(`name: ${name}`, () => Object.assign(this.project.commit, { name }));
  }

  renameService(program = this.pick(this.programs)): Promise<void> {
    const service = this.project.commit.services[program];
    const name = service.name === program ? `${program}2` : program;
    return this.reorganize(`rename ${program} to ${name}`, () => Object.assign(service, { name }));
  }

  renameVolume(program = this.pick(this.programs), source?: string): Promise<void> {
    const { source: old } = this.project.commit.services[program];
    const to = source ?? this.pick(SOURCES[program].filter((it) => it !== old));
    return this.reorganize(`${program} mounts ${to}`, () => this.project.mount(program, to));
  }

  /** Only `web` keeps its replicas. */
  async scale(program = this.pick(this.programs)): Promise<void> {
    await this.converge();
    const service = this.project.commit.services[program];
    const [id, count] = [this.#idOf(program), service.replicas === 1 ? 2 : 1];
    service.replicas = count;
    this.project.save();
    const line = this.pick([`service scale ${id} ${count}`, `apply -f ${this.project.file} -y`]);
    const { code } = await this.run(line);
    if ((code === 0) === (program === "db")) throw new Error(`SCALE: exit code ${code} for ${id}`);
    await this.site.world.sleep(10_000);
    if (program !== "web") service.replicas = 1;
    await this.apply();
    await this.check();
  }

  async rollback(program = this.pick(this.programs)): Promise<void> {
    await this.check();
    const { code, text } = await this.run(`service rollback ${this.#idOf(program)} --force`);
    if (code !== 0) return;
    this.#applied = undefined;
    this.#hasOldNames ||= text.includes("volume rename");
    await this.#takeOver(text);
    // The earlier version has mounted a subfolder, which the user does not want.
    if (/warning: .* will show .*\/inner\b/.test(text)) await this.apply();
    await this.check();
  }

  async delete(
    flag = this.pick(["--keep-volumes", "--keep-volumes", "--volumes"]),
    meanwhile = () => {},
  ) {
    const { oracle } = this.site;
    if (flag === "--volumes") await this.check();
    await this.insist(`service delete ${this.project.group} -y --force ${flag}`);
    this.#applied = undefined;
    await this.#settle();
    for (const [program, { external }] of Object.entries(this.project.commit.services))
      if (flag === "--volumes" && !external) oracle.release(program);
    meanwhile();
    oracle.maySeed ||= flag === "--volumes";
    await this.apply();
    await this.check();
  }

  /** The service starts on an empty volume, as after a restore that omits it. */
  async wipe(): Promise<void> {
    await this.check();
    const id = this.#idOf("app");
    const { folder } = [...this.site.oracle.writers].find((it) => it.program === "app");
    await this.insist(`service stop ${id} --wait`);
    await this.insist(`volume delete ${/[^/]+#[^/]+/.exec(folder)[0]} -y`);
    this.site.oracle.release("app");
    await this.insist(`service start ${id}`);
    await this.check();
  }

  /** Returns what the command has printed. */
  async apply(): Promise<string> {
    const { project, renamesFirst = this.pick([true, false]) } = this;
    const { config, ...layout } = structuredClone(project.commit);
    const [before, commit] = [this.#applied, JSON.stringify(layout)];
    const line = `apply -f ${project.file} -y --force --anyway`;
    project.save();
    this.site.oracle.maySeed ||= this.#hasOldNames;
    this.site.oracle.hasNamesOnly ||= !project.hasGit;
    this.#hasOldNames = false;
    // Another layout is worth a look at the plan.
    const plan = before?.commit !== commit && renamesFirst && (await this.insist(`${line} --plan`));
    if (plan) await this.#takeOver(plan);
    const text = await this.insist(line);
    await this.#takeOver(text);
    this.#applied = { commit, config };
    this.#history.push(config);
    if (!project.hasGit) for (const path of Object.keys(config)) this.#untracked.add(path);
    if (before?.commit !== commit) return text;
    const unnamed = [...CONFIG_FILES, ...DATA_LIKE_FILES]
      .filter((it) => before.config[it] !== config[it] && this.#isDecided(it, config))
      .find((it) => !text.includes(`/${it}`));
    if (unnamed) throw new Error(`UNNAMED: the plan does not name ${unnamed}`);
    return text;
  }

  /** Afterwards, the cluster runs the commit. */
  async converge(): Promise<void> {
    if (!this.#applied) await this.apply();
    await this.check();
  }

  async check(): Promise<void> {
    const { oracle } = this.site;
    await this.#settle();
    oracle.check();
    if (this.#applied) oracle.mayShare = false;
    for (const [program, { replicas }] of Object.entries(this.project.commit.services)) {
      const { length } = [...oracle.writers].filter((it) => it.program === program);
      if (this.#applied ? length !== replicas : length === 0)
        throw new Error(`DOWN: ${program} has ${length} of ${replicas} instances`);
    }
    const { config } = readFolder([...oracle.writers].find((it) => it.program === "app").folder);
    const allowed = this.#applied ? [this.#applied.config] : this.#history;
    const isFound = (wanted: Files): boolean =>
      Object.keys({ ...wanted, ...config }).every(
        (it) => wanted[it] === config[it] || !this.#isDecided(it, wanted),
      );
    if (!allowed.some(isFound))
      throw new Error(`STALE: app has the configuration ${JSON.stringify(config)}`);
  }

  /** Only its shape changes `ledger`. */
  get programs(): Program[] {
    return Object.keys(this.project.commit.services).filter((it) => it !== "ledger");
  }

  pick<T>(choices: readonly T[]): T {
    return this.site.world.pick("user", choices);
  }

  /** Repeats a command that a fault or a deployment has kept from succeeding. */
  async insist(line: string): Promise<string> {
    const { code, text } = await this.run(line);
    if (code === 0) return text;
    if (!this.#hasFaults && !text.includes("in progress")) throw new Error(`REJECTED: ${line}`);
    await this.#settle();
    const again = await this.run(line);
    if (again.code !== 0) throw new Error(`REJECTED: ${line}`);
    return text + again.text;
  }

  async run(line: string) {
    const { world, server, oracle } = this.site;
    const note = (text: string) => world.note(text.replaceAll(this.#root, ""));
    note(`$ ${line}`);
    const { code, text } = await server.cli(line, "", (printed) => {
      // The second writer may start before the command has ended.
      oracle.mayShare ||= /warning: .* instances (will )?write to/.test(printed);
      oracle.mayLoseJournal ||= /warning: .*db\.sqlite3.* journal.* \S+:\/app\/db/.test(printed);
    });
    note(`  ${code}: ${text.replace(BOILERPLATE, "").replace(/\s+/g, " ")}`);
    return { code, text };
  }

  /** After a change of names, a new volume may get a seed until it takes the data over. */
  async reorganize(what: string, change: () => void): Promise<void> {
    if (!this.#applied) await this.apply();
    const { group } = this.project;
    this.site.world.note(`> ${what}`);
    change();
    this.site.oracle.maySeed = true;
    await this.apply();
    await this.check();
    if (group !== this.project.group) await this.insist(`service delete ${group} -y --force`);
  }

  #isDecided(path: string, config: Files): boolean {
    return path in config || !this.#untracked.has(path);
  }

  async #takeOver(plan: string): Promise<void> {
    const lines = new Set(plan.match(/(?<=rimrock )volume rename [^;\n]+/g));
    if (lines.size > 0) await this.site.world.sleep(this.pick([0, 8_000]));
    const stopped: string[] = [];
    for (const id of new Set(plan.match(/(?<="rimrock service stop )\S+(?=" before the renames)/g)))
      if ((await this.run(`service stop ${id} --force`)).code === 0) stopped.push(id);
    for (const line of lines) await this.insist(`${line} -y`);
    for (const id of stopped) await this.insist(`service start ${id}`);
  }

  async #settle(): Promise<void> {
    await (this.#hasFaults ? this.site.heal() : this.site.world.sleep(25_000));
    this.#hasFaults = false;
  }

  #idOf(program: Program): string {
    return `${this.project.group}/${this.project.commit.services[program].name}`;
  }
}
