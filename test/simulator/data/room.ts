/**
 * What a database is promised on a full cluster. The judge sees writers, `service list`, and
 * whether the queue gets free CPUs.
 *
 * 1. No writer that had room waits for the queue. A service waited if it is below the count that it
 *    had, and starts a writer as soon as the queue is gone.
 * 2. The queue gets all CPUs but those of reservations, and of writers that are wanted.
 */
import { shapeText } from "../../support/endless-queue.ts";
import type { Queue } from "../queue.ts";
import type { Host } from "./host.ts";
import type { Writer } from "./oracle.ts";
import type { Site } from "./site.ts";

const HAND_OVER_MS = 20_000;

export class Room {
  readonly #site: Site;
  readonly #queue: Queue;
  /** The writers when the queue last filled the cluster, less those that need new room since. */
  #had: Writer[] = [];

  constructor(site: Site, queue: Queue) {
    [this.#site, this.#queue] = [site, queue];
  }

  /** Whether no writer is owed anything. */
  get isIdle(): boolean {
    return this.#had.length === 0;
  }

  homes(): Host[] {
    return this.#had.map(({ host }) => host);
  }

  async fill(): Promise<void> {
    const { world, oracle } = this.#site;
    world.note(`! the queue starts: ${shapeText(this.#queue.shape)}`);
    await world.sleep(HAND_OVER_MS);
    await this.#queue.start();
    await world.sleep(5_000);
    this.#had = [...oracle.writers];
    await this.noteWanted();
  }

  /** A writer needs new room if its volume goes to another machine. */
  relocate(to: Host): void {
    if (this.homes().some((host) => host !== to)) this.forget();
  }

  forget(): void {
    this.#had = [];
  }

  /** Call it after each command: a service that wants fewer writers gives their room up. */
  async noteWanted(): Promise<void> {
    if (this.isIdle) return;
    const wanted = (await this.#wanted()) ?? new Map();
    // A set shrinks from its end.
    this.#had = this.#had.filter(({ service, dataset }) => {
      const [, member = 0] = dataset.split("#");
      return Number(member) < (wanted.get(service) ?? 0);
    });
  }

  /** Call it once all faults have ended. Afterwards, what really needs more room has started. */
  async judgeAndEmpty(): Promise<void> {
    const { world } = this.#site;
    // An import may have lost the queue, or holds it.
    await this.#queue.retry();
    await this.#queue.start();
    await world.sleep(HAND_OVER_MS);
    await this.noteWanted();
    const lacking = [...(await this.#wanted())].map(([id, count]) => count - this.#running(id));
    const excused = lacking.reduce((sum, count) => sum + Math.max(0, count), 0);
    const missing = await this.#queue.missingTasks();
    if (missing > excused)
      throw new Error(`HOARDED: the queue lacks ${missing} tasks, and ${excused} writers wait`);
    const before = this.#had.map(({ service }) => [service, this.#running(service)] as const);
    world.note("! the queue stops");
    await this.#queue.stop();
    await world.sleep(HAND_OVER_MS);
    for (const [id, running] of before) {
      const had = before.filter(([other]) => other === id).length;
      if (running < had && this.#running(id) > running)
        throw new Error(`WAITED: ${id} had room for ${had} writers, and ran ${running}`);
    }
    this.forget();
  }

  #running(id: string): number {
    return [...this.#site.oracle.writers].filter(({ service }) => service === id).length;
  }

  /** By id. Undefined while the server is down. */
  async #wanted(): Promise<Map<string, number> | undefined> {
    const { code, text } = await this.#site.server.cli("service list -o json");
    if (code !== 0) return undefined;
    const services = JSON.parse(text.replace(/^rimrock: .*/gm, ""));
    return new Map(services.map(({ id, counts }) => [id, counts.wanted]));
  }
}
