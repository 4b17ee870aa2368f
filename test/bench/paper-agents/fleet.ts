/** Any number of identical paper agents in one process. */
import { setTimeout as sleep } from "node:timers/promises";
import { renderResources } from "../../../worker/resources/render.ts";
import { describeTextError, parseResourcesText } from "../../../worker/resources/text.ts";
import { PaperAgent } from "./agent.ts";
import { LinkClient, type LinkOptions } from "./link-client.ts";

const REGISTRATIONS_AT_ONCE = 50;

export interface FleetOptions extends LinkOptions {
  readonly agents: number;
  /** Of each agent, in Mesos' notation: `cpus:4;mem(web):1024`. */
  readonly resources: string;
  /** The duration of a task whose command is not `sleep N`. Absent: until it is killed. */
  readonly taskMs?: number;
  /** False: the agents only register, and become unreachable after the ping timeout. */
  readonly polls?: boolean;
}

export class PaperFleet {
  readonly #client: LinkClient;
  readonly #agents: PaperAgent[] = [];
  readonly #counts = { started: 0, ended: 0 };

  constructor(master: string) {
    this.#client = new LinkClient(master);
  }

  /** Resolves when all have registered and opened their sockets. Throws if a registration fails. */
  async add(options: FleetOptions): Promise<void> {
    const { agents, taskMs = Number.POSITIVE_INFINITY, polls = true } = options;
    const parsed = parseResourcesText(options.resources);
    if (!parsed.ok) throw new Error(describeTextError(parsed.error));
    const resources = renderResources(parsed.value, { refinedReservations: false });
    const addOne = async (): Promise<void> => {
      const info = { hostname: `paper-${this.#agents.length + 1}`, resources };
      const agent = new PaperAgent({
        ...options,
        client: this.#client,
        info,
        taskMs,
        counts: this.#counts,
      });
      this.#agents.push(agent);
      if (!(await agent.register()).ok) throw new Error(this.#client.lastFailure);
      if (polls) void agent.run();
    };
    for (let left = agents; left > 0; left -= REGISTRATIONS_AT_ONCE) {
      await Promise.all(Array.from({ length: Math.min(left, REGISTRATIONS_AT_ONCE) }, addOne));
    }
    const usesSockets = polls && options.link !== "poll";
    while (usesSockets && !this.isLinked && !this.#client.hasTrouble) await sleep(10);
  }

  get isLinked(): boolean {
    return this.#client.isLinked;
  }

  get started(): number {
    return this.#counts.started;
  }

  status(): string {
    const { started, ended } = this.#counts;
    const { failures, lastFailure } = this.#client;
    const agents = this.#agents.filter(({ isStopped }) => !isStopped).length;
    const failed = `${failures} requests failed${failures > 0 ? ` (last: ${lastFailure})` : ""}`;
    return `${agents} agents, ${started - ended} tasks running, ${ended} ended, ${failed}`;
  }

  stop(): void {
    for (const agent of this.#agents) agent.isStopped = true;
    this.#client.close();
  }
}
