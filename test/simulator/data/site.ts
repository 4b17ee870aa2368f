/** A server, three machines, the programs that run on them, and their faults. */
import type { QueueShape } from "../../support/endless-queue.ts";
import { Queue } from "../queue.ts";
import { Backups } from "./backups.ts";
import { Host } from "./host.ts";
import { hasRecords, Oracle, type Writer } from "./oracle.ts";
import { Room } from "./room.ts";
import { Server } from "./server.ts";
import type { DataWorld } from "./world.ts";

/** Shorter and longer than the 75 s after which an agent is unreachable. */
const OUTAGES_MS = [2_000, 30_000, 120_000, 600_000];
/** Room for a few writers, and the reservations of some old volumes. */
const FULL_HOST_CPUS = 1;

export abstract class Machines {
  readonly hosts: Host[] = [];
  readonly world: DataWorld;
  server: Server;
  abstract readonly oracle: { readonly writers: Iterable<Pick<Writer, "host" | "crash">> };

  constructor(world: DataWorld) {
    this.world = world;
    this.server = new Server(world, this.hosts);
  }

  /** Prefers the machines that have writers. */
  injectFault(): void {
    const { world } = this;
    const writers = [...this.oracle.writers];
    const host = world.pick("fault", [...this.hosts, ...writers.map((it) => it.host)]);
    const ms = world.pick("fault", OUTAGES_MS);
    const faults = {
      [`${host.name} is cut off for ${ms / 1_000} s`]: () => host.cutOff(ms),
      [`${host.name} loses power for ${ms / 1_000} s`]: () => host.losePower(ms),
      [`the agent of ${host.name} crashes`]: () => host.state && host.restart("crashes", 3_000),
      [`a task on ${host.name} crashes`]: () => writers.find((it) => it.host === host)?.crash(),
      [`the server crashes for ${ms / 8_000} s`]: () => this.server.crash(ms / 8),
    };
    const [text, inject] = world.pick("fault", Object.entries(faults));
    world.note(`! ${text}`);
    inject();
  }

  async heal(): Promise<void> {
    this.world.note("! all faults end");
    for (const host of this.hosts) {
      host.cutOff(0);
      if (!host.state) host.restart("boots", this.world.between("boot", 0, 20_000));
    }
    await this.world.sleep(150_000);
  }
}

export class Site extends Machines {
  readonly oracle: Oracle;
  readonly backups: Backups;
  /** Beside the queue. */
  readonly room: Room | undefined;
  /** How long a writer may take to obey SIGTERM. */
  stopTimesMs = [10, 2_500];

  constructor(world: DataWorld, shape?: QueueShape) {
    super(world);
    const queue = shape && new Queue(world, () => this.server.plane, shape);
    if (queue) world.hostCpus = FULL_HOST_CPUS;
    this.room = queue && new Room(this, queue);
    this.oracle = new Oracle(world, this.hosts);
    this.backups = new Backups(world);
    for (const name of ["n1", "n2", "n3"]) {
      const start = (task, exit) =>
        queue?.program(task, exit) ??
        (task.rimrock_terms?.backup
          ? this.#startBackup(host, task.rimrock_terms.backup, exit)
          : this.#startWriter(host, task, exit));
      const host = new Host(world, name, () => this.server.link, { task: start });
      this.hosts.push(host);
    }
    const write = (): void => {
      for (const writer of this.oracle.writers) this.oracle.append(writer);
      world.clock.after(10_000, write);
    };
    write();
  }

  /** The agents reach the new server once it has the export. */
  async replaceServer(file: string): Promise<void> {
    this.server.crash(Number.POSITIVE_INFINITY);
    await this.world.sleep(5_000);
    const next = new Server(this.world, this.hosts);
    await next.import(file);
    this.server = next;
  }

  #startWriter(host: Host, { command, resources, rimrock_terms }, exit) {
    const { oracle, world } = this;
    const variable = (name) => command.environment.variables.find((it) => it.name === name)?.value;
    const [service, member] = [variable("MARATHON_APP_ID"), variable("RIMROCK_MEMBER_INDEX")];
    const shared = rimrock_terms?.shared_volumes?.map(({ id }) => id).find(hasRecords);
    const volume =
      shared ?? resources.flatMap((it) => it.disk?.persistence?.id ?? []).find(hasRecords);
    const dataset = shared ? "shared" : seriesOf(service, member);
    const writer = { service, dataset, host, volume, crash: () => exit(1) };
    oracle.start(writer);
    return {
      termMs: world.pick("stop", this.stopTimesMs),
      ended() {
        oracle.append(writer);
        oracle.writers.delete(writer);
      },
    };
  }

  #startBackup(host: Host, terms, exit) {
    const { clock } = this.world;
    const { state } = host;
    const timer = clock.after(this.world.between("restic", 100, 900), () => {
      // Such a task ends with the agent's process.
      if (host.state !== state) return exit(1);
      this.backups.perform(host, terms).then(
        (report) => exit(report.problem ? 1 : 0, JSON.stringify(report)),
        (thrown) => clock.fail(thrown),
      );
    });
    return { termMs: 10, ended: () => Object.assign(timer, { cancelled: true }) };
  }
}

export function seriesOf(service: string, member: number | string | undefined): string {
  return member === undefined ? service : `${service}#${member}`;
}
