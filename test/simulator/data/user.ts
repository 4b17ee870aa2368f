/** Runs random commands on one database, and passes on to the oracle what they have announced. */
import { isFullSeed, queueShape } from "../../support/endless-queue.ts";
import { unfolded } from "../../support/status.ts";
import { KEEP } from "./backups.ts";
import { nameOf, SPARE, type Writer } from "./oracle.ts";
import { Site, seriesOf } from "./site.ts";
import { DataWorld } from "./world.ts";

const STEPS = 12;
const PAUSES_MS = [0, 1_000, 8_000, 8_000, 30_000, 100_000];
/** What the trace omits from the output of commands. */
const BOILERPLATE =
  /^(services {2}[\s\S]*|(Saved \/|Deployment| *The \w+ is \w+$|\s*Starting|\s*Copying| +cmd:).*)/gm;
const WEIGHTS = {
  ...{ apply: 2, rename: 1, addSecond: 1, scale: 1, rollback: 1, delete: 1, move: 4, backup: 2 },
  ...{ restore: 3, deleteOldCopy: 1, export: 2, import: 3, fault: 4, toggleDumps: 1, check: 1 },
};

/** Without a script, half of the seeds have a full cluster. */
export function runDataModel(
  seed: number,
  script?: (user: User) => Promise<void>,
): Promise<readonly string[]> {
  const world = new DataWorld(seed);
  const queue =
    !script && isFullSeed(seed) ? queueShape(seed, "*", [0.1, 0.1, 0.2, 0.25]) : undefined;
  return world.traceOf(seed, () => {
    const user = new User(new Site(world, queue));
    return script ? script(user) : user.work();
  });
}

class User {
  readonly site: Site;
  kind: "own" | "set" | "shared";
  readonly schedule: string;
  readonly exports: string[] = [];
  service = "/shop/db";
  volume = "data";
  hasSpare = false;
  version = 0;
  /** The last command that Rimrock has suggested for deleting a replaced copy. */
  cleanup: string | undefined;

  constructor(site: Site) {
    this.site = site;
    // Only the writer of a shared volume has no reservation that keeps its CPUs.
    this.kind = this.pick(["own", "set", "shared", ...(site.room ? ["shared", "shared"] : [])]);
    this.schedule = this.pick(["*/3 * * * *", "0 12 * * *", "0 12 * * *"]);
  }

  /** The renames have their own dice, so that a seed without them keeps its sequence. */
  async work({ hasRenames = true } = {}): Promise<void> {
    const { world } = this.site;
    this.hasSpare = hasRenames && world.pick("renames", [true, false]);
    // Each seed omits some actions, so that the others meet more often.
    const actions = Object.entries(WEIGHTS).flatMap(([name, weight]) =>
      Array(name === "apply" ? weight : weight * this.pick([0, 1, 1, 2])).fill(name),
    );
    // The first export may be older than the volumes.
    if (this.pick([true, false, false, false]))
      for (const host of this.site.hosts) host.losePower(5_000);
    await world.sleep(1_000);
    await this.storePassword();
    await this.apply();
    await world.sleep(this.pick(PAUSES_MS));
    await this.site.room?.fill();
    await this.export();
    for (let step = 0; step < STEPS; step++) {
      await this[this.pick(actions)]();
      await world.sleep(this.pick(PAUSES_MS));
      // Otherwise a database that has come to need more room would stay down for the whole seed.
      if (this.site.room?.isIdle && this.pick([true, false])) await this.check();
    }
    if (this.site.room) {
      await this.check();
      world.note("! every writer crashes");
      for (const writer of [...this.site.oracle.writers]) writer.crash();
    }
    await this.check({ isLast: true });
    // This shows the data of a service that was stopped or deleted.
    await this.apply();
    await world.sleep(40_000);
    if (!(await this.judge())) return;
    // A service cannot rename a volume of its own.
    if (hasRenames && this.kind === "shared")
      await this.renameVolumes(world.pick("renames", [0, 1, 1, 1, 2, 2]));
    await this.restoreLastGood();
  }

  /** The backups from before have the former names. A move gives the volume another ID. */
  async renameVolumes(count: number): Promise<void> {
    const { oracle, world } = this.site;
    for (let left = count; left > 0; left--) {
      if (this.pick([true, false])) await this.run(`volume backup ${this.pickSeries().operands}`);
      this.volume = this.pick(["data", "files", "rows"].filter((it) => it !== this.volume));
      const first = oracle.authors.length;
      const isInterim = (it: Writer) => it.volume.endsWith(`#${this.volume}`);
      const plan = (await this.apply()) ?? "";
      await world.sleep(this.pick([0, 8_000]));
      const [line] = /(?<=rimrock )volume rename [^;\n]+/.exec(plan) ?? [];
      const rename = () => this.run(`${line} -y`);
      let result = line && (await rename());
      if (result?.text.includes("is in progress")) result = await world.sleep(40_000).then(rename);
      if (result?.code !== 0)
        throw new Error(`RENAME: '${this.volume}' did not get the earlier data`);
      // The plan has announced the empty volume on which the service ran meanwhile.
      const current = [...oracle.writers].map((it) => it.volume);
      oracle.release(
        (it, record) => record >= first && isInterim(it) && !current.includes(it.volume),
      );
      if (this.pick([true, false, false])) await this.move();
      await this.check({ isLast: true });
    }
  }

  async apply(service = this.service): Promise<string | undefined> {
    const { code, text } = await this.deploy(service, (app) => ({ id: "/shop", apps: [app] }));
    if (code !== 0) return undefined;
    this.service = service;
    return text;
  }

  async rename(): Promise<void> {
    const to = this.otherName;
    const plan = (await this.apply(to)) ?? "";
    const leavesData = plan.includes(`Create ${to}`) && /Keeps \d+ persistent/.test(plan);
    if (leavesData && !/starts empty|Reattaches/.test(plan))
      throw new Error(`RENAME: the plan does not say what data ${to} gets`);
  }

  /** Copies the file for a second database, and forgets to rename the volume. */
  async addSecond(): Promise<void> {
    await this.deploy(this.otherName, (app) => app);
  }

  async scale(): Promise<void> {
    const count = this.pick(this.kind === "set" ? [0, 1, 2, 3] : [0, 1]);
    await this.run(`service scale ${this.service} ${count} --force`);
  }

  async rollback(): Promise<void> {
    await this.run(`service rollback ${this.service} --force`);
  }

  async delete(): Promise<void> {
    const { oracle, world } = this.site;
    const flag = this.pick(["", " --volumes", " --keep-volumes"]);
    const { code, text } = await this.run(`service delete ${this.service} -y --force${flag}`);
    await world.sleep(this.pick([200, 8_000]));
    if (code === 0 && /Destroys \d+ (persistent|shared) volume/.test(text)) {
      const isMeant = (it: Writer) => this.kind === "shared" || it.service === this.service;
      oracle.release(isMeant);
      oracle.giveUp(isMeant);
    }
    if (this.pick([true, true, false])) await this.apply(this.pick([this.service, this.otherName]));
  }

  async move(): Promise<void> {
    const { text } = await this.site.server.cli("volume list");
    const attached = [...text.matchAll(/^(\S+) +\S+ +(?:in-use|idle) +(\S+)/gm)];
    if (attached.length === 0) return;
    const [, volume, from] = this.pick(attached);
    const to = this.pick(this.site.hosts.filter(({ name }) => name !== from));
    this.site.room?.relocate(to);
    await this.runDisturbed(`volume move ${volume} --agent ${to.name} -y`);
  }

  async backup(): Promise<void> {
    await this.runDisturbed(`volume backup ${this.pickSeries().operands}`);
  }

  async restore({ series, operands } = this.pickSeries(), run = this.runDisturbed) {
    const { oracle, backups, hosts } = this.site;
    if (backups.snapshots.length === 0) await this.run(`volume backup ${operands}`);
    const newest = backups.intact(series).at(-1);
    backups.lastRestore = undefined;
    const host = this.pick([...hosts, ...(this.site.room?.homes() ?? [])]);
    this.site.room?.relocate(host);
    const line = `volume restore ${operands} --agent ${host.name} -y`;
    const { code, text } = await run.call(this, line);
    if (!backups.lastRestore || text.includes("the old ones stay attached")) return code;
    const { snapshot, volume } = backups.lastRestore;
    // An interrupted restore excuses nothing unless it may have attached its volume.
    const shown =
      code === 0 ? "" : (await this.site.server.cli(`volume show ${nameOf(volume)}`)).text;
    if (shown.includes("is detached")) return code;
    const isOlder = snapshot.id < newest?.id && !/skipping \d+ newer/.test(text);
    // A failed dump can only be recognized by comparing it with an earlier backup.
    const isFailed = snapshot.records.length === 0 && backups.intact(series)[0]?.id < snapshot.id;
    if (isOlder || isFailed)
      throw new Error(`RESTORE: it chose backup ${snapshot.id} instead of ${newest.id}`);
    const dataset = this.kind === "shared" ? "shared" : series;
    const isReplaced = (it: Writer) => it.dataset === dataset && it.volume !== volume;
    oracle.release((it, record) => isReplaced(it) && !snapshot.records.includes(record));
    oracle.giveUp((it) => isReplaced(it) && text.includes(`make sure that ${it.host.name} is off`));
    if (code === 0) for (const record of snapshot.records) oracle.owed.add(record);
    return code;
  }

  /** Following this advice excuses no loss. */
  async deleteOldCopy(): Promise<void> {
    if (this.cleanup) await this.run(`${this.cleanup} -y`);
    this.cleanup = undefined;
  }

  async export(): Promise<void> {
    this.site.world.note(`$ export ${this.exports.push(await this.site.server.export())}`);
  }

  async import(): Promise<void> {
    const file = this.pick(this.exports.slice(-2));
    this.site.world.note(`! the server is lost; import ${this.exports.indexOf(file) + 1}`);
    this.cleanup = undefined;
    this.site.room?.forget();
    await this.site.replaceServer(file);
    await this.storePassword();
  }

  fault(): void {
    this.site.injectFault();
  }

  toggleDumps(): void {
    const { backups, world } = this.site;
    backups.dumpsFail = !backups.dumpsFail;
    world.note(`! dumps ${backups.dumpsFail ? "fail silently" : "work again"}`);
  }

  async check({ isLast = false } = {}): Promise<void> {
    await this.site.heal();
    await this.site.room?.judgeAndEmpty();
    await this.judge();
    if (!isLast) await this.site.room?.fill();
  }

  /** Returns whether all services run. */
  async judge(): Promise<boolean> {
    const { oracle, server } = this.site;
    const status = unfolded((await this.run("status --all")).text);
    oracle.check(status);
    const { text } = await server.cli("service list -o json");
    const down = JSON.parse(text.replace(/^rimrock: .*/gm, "")).filter(
      ({ id, counts }) =>
        [...oracle.writers].filter((it) => it.service === id).length < counts.wanted,
    );
    const problems = status.split("\n").filter((line) => !line.includes("has a backup problem"));
    for (const { id } of down)
      if (!problems.some((line) => line.includes(`Service ${id} `)))
        throw new Error(`SILENT: ${id} does not run, and status does not say so`);
    return down.length === 0;
  }

  async restoreLastGood(): Promise<void> {
    const chosen = this.pickSeries();
    if (this.site.backups.intact(chosen.series).length === 0) return;
    if ((await this.restore(chosen, this.run)) !== 0 || !this.site.backups.lastRestore)
      throw new Error(`RESTORE: the backup of ${chosen.series} cannot be restored`);
    await this.judge();
  }

  get otherName(): string {
    return this.service === "/shop/db" ? "/shop/store" : "/shop/db";
  }

  pick<T>(choices: readonly T[]): T {
    return this.site.world.pick("user", choices);
  }

  pickSeries() {
    const series = seriesOf(this.service, this.kind === "set" ? this.pick([0, 0, 1]) : undefined);
    return { series, operands: series.replace("#", " --member ") };
  }

  storePassword() {
    return this.site.server.cli("secret set password --role marathon", "swordfish");
  }

  deploy(id: string, fileOf: (app: object) => object) {
    const { kind, schedule } = this;
    const secrets = { RESTIC_PASSWORD: "password" };
    const backup = { schedule, repository: "/backups", keep: KEEP, secrets };
    const app = {
      ...{ id, cmd: `write ${++this.version}`, cpus: 0.1, instances: kind === "set" ? 2 : 1 },
      volumes: [this.volume, ...(this.hasSpare ? [SPARE] : [])].map((name) => {
        const path = name === SPARE ? SPARE : "data";
        return kind === "shared" ? { shared: name, path } : { name, path, size: 10 };
      }),
      upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 },
      rimrock: { proofSeconds: 0, drainSeconds: 0, backup, set: kind === "set" ? {} : undefined },
    };
    return this.run("apply -f - -y --force --anyway", JSON.stringify(fileOf(app)));
  }

  /** Something may happen in the middle of the command. */
  async runDisturbed(line: string) {
    const { world, server } = this.site;
    const event = this.pick([() => this.fault(), () => this.export(), () => server.killCommand()]);
    const isDisturbed = this.pick([true, false]);
    const disturbed = isDisturbed && world.sleep(world.between("user", 0, 6_000)).then(event);
    const [result] = await Promise.all([this.run(line), disturbed]);
    return result;
  }

  async run(line: string, input?: string) {
    const { world, server } = this.site;
    world.note(`$ ${line}`);
    const patience = world.clock.after(40_000, () => server.killCommand());
    const { code, text } = await server.cli(line, input);
    patience.cancelled = true;
    world.note(`  ${code ?? "killed"}: ${text.replace(BOILERPLATE, "").replace(/\s+/g, " ")}`);
    this.cleanup = /To delete .* rimrock (volume delete .*)/.exec(text)?.[1] ?? this.cleanup;
    await this.site.room?.noteWanted();
    return { code, text };
  }
}
