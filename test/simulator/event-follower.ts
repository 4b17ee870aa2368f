/**
 * Follows the numbered events through every fault, resuming by cursor. It must get each number
 * once, and in the end know the same tasks, agents and frameworks as the master.
 */
import { agentStanding } from "../../worker/core/records/agent.ts";
import { EventLog } from "../../worker/durable/store/event-log.ts";
import type { ClusterEvent } from "../../worker/protocol/records/events.ts";
import { ServerEvents } from "../records/server-events.ts";
import type { FaultyPlane } from "./faulty-plane.ts";
import type { World } from "./world.ts";

/** An alert is not a change of state, and may follow the removal of its subject. */
const ALERT = /^(?:agent|framework)\.(?:down|up|starved|served|fault_\w+)$/;

export class EventFollower {
  readonly #world: World;
  readonly #plane: FaultyPlane;
  readonly #earlier: ClusterEvent[] = [];
  #stream: ServerEvents | undefined;
  #refusal: string | undefined;

  constructor(world: World, plane: FaultyPlane) {
    this.#world = world;
    this.#plane = plane;
    this.#resumeSoon();
  }

  /** What keeps it from agreeing with the master. */
  unfinished(): string | undefined {
    if (this.#refusal !== undefined) return this.#refusal;
    const events: ClusterEvent[] = [...this.#earlier, ...(this.#stream?.events ?? [])];
    const log = new EventLog(this.#plane.store);
    const stored = [...log.after(0, log.last)];
    if (events.length > stored.length) return "the follower has events that the log lacks";
    const other = stored.find(({ text }, at) => text !== JSON.stringify(events[at]));
    if (other !== undefined) return `the follower lacks ${other.text}`;
    const { task, agent, framework } = this.#plane.state.tables;
    const actual = [
      ...task.rows().map((row) => `${row.seq} ${row.state}`),
      ...agent.rows().map((row) => `${row.id} ${agentStanding(row).state}`),
      ...framework.rows().map((row) => `${row.id} ${row.connection.state}`),
    ];
    const [known, real] = [replay(events), actual].map((lines) => lines.sort().join(", "));
    return known === real ? undefined : `events give ${known}; the master has ${real}`;
  }

  #resumeSoon(): void {
    this.#world.clock.after(this.#world.between("follower", 1, 10_000), () => {
      // The call fails when the master is evicted.
      void this.#follow()
        .catch(() => {})
        .then(() => this.#resumeSoon());
    });
  }

  async #follow(): Promise<void> {
    const { number = 0, life } = this.#earlier.at(-1) ?? {};
    const answer = await this.#plane.cluster.master.events(
      {},
      { after: { number, life }, filter: {} },
    );
    if (!("ok" in answer && answer.ok)) {
      this.#refusal = `the follower cannot resume after ${number}`;
      return;
    }
    this.#stream = new ServerEvents(answer);
    await this.#stream.ended;
    this.#earlier.push(...this.#stream.events);
    this.#stream = undefined;
  }
}

function replay(events: readonly ClusterEvent[]): string[] {
  const states = new Map<unknown, string>();
  for (const event of events) {
    const record = event.task ?? event.agent ?? event.framework;
    if (record === undefined || ALERT.test(event.type)) continue;
    const key = "task" in event ? event.task.run : record.id;
    if (!/completed|removed|agent.gone/.test(event.type)) states.set(key, record.state);
    else if (!states.delete(key)) return [`a second ${event.type} of ${key}`];
  }
  return [...states].map((entry) => entry.join(" "));
}
