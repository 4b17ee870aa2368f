/**
 * Decides which port a caller's word means, and whether it is the task's. On the host's network
 * only allocated ports are: a framework can write any number into its discovery info.
 */

import { forwardErrors } from "../../worker/api/agent-errors.ts";
import type { Checked } from "../../worker/api/request.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { err, ok } from "../../worker/std/result.ts";

export type PortSource = Pick<mesos.TaskInfo, "resources" | "discovery" | "container">;

export interface TaskNetwork {
  /** The task, the other tasks of its pod, and its executor. */
  readonly sources: readonly PortSource[];
  /** Whether the agent connects from inside the task's own network namespace. */
  readonly isOwn: boolean;
  /** The ports on which the agent itself listens. */
  readonly agentPorts: readonly number[];
}

interface Declared {
  readonly number: number;
  readonly name: string | undefined;
  readonly isTcp: boolean;
}

/** Without words, it chooses the task's only TCP port. */
export function choosePorts(
  network: TaskNetwork,
  words: readonly string[],
): Checked<readonly link.ForwardedPort[]> {
  const ports = new TaskPorts(network);
  const chosen: link.ForwardedPort[] = [];
  for (const word of words.length > 0 ? words : [""]) {
    const port = ports.choose(word);
    if (!port.ok) return port;
    chosen.push(port.value);
  }
  return ok(chosen);
}

/** How many of a task's ports an error lists. */
const LISTED = 10;

class TaskPorts {
  readonly #network: TaskNetwork;
  readonly #ranges: readonly mesos.ValueRange[];
  readonly #mappings: readonly mesos.NetworkInfoPortMapping[];
  readonly #declared: readonly Declared[];
  /** The TCP ports that are known without a word, each once. */
  readonly #known: readonly Declared[];

  constructor(network: TaskNetwork) {
    const { sources } = network;
    this.#network = network;
    this.#ranges = sources
      .flatMap(({ resources = [] }) => resources)
      .flatMap(({ name, ranges }) => (name === "ports" ? (ranges?.range ?? []) : []));
    this.#mappings = sources.flatMap(({ container }) => [
      ...(container?.docker?.port_mappings ?? []),
      ...(container?.network_infos ?? []).flatMap(({ port_mappings = [] }) => port_mappings),
    ]);
    const declared = [
      ...sources.flatMap(({ discovery }) => discovery?.ports?.ports ?? []),
      ...this.#mappings.map(({ container_port: number, protocol }) => ({ number, protocol })),
    ].map(({ number, protocol, name }: mesos.Port) => ({
      number: this.#reachable(number),
      name,
      isTcp: protocol?.toLowerCase() !== "udp",
    }));
    this.#declared = declared;
    const usable = (declared.length > 0 ? declared : this.#allocated()).filter(
      ({ number, isTcp }) => isTcp && this.#isAllowed(number),
    );
    this.#known = firstOfEach(usable);
  }

  /** A word is a number, a name, `#N` for the Nth known port from 0, or empty for the only one. */
  choose(word: string): Checked<link.ForwardedPort> {
    const list = this.#known.slice(0, LISTED).map(describe).join(", ");
    const isNumber = /^\d+$/.test(word);
    const matches = this.#matches(word);
    const found = matches.find(({ isTcp }) => isTcp);
    if (found === undefined && matches.length > 0)
      return err(forwardErrors.PORT_IS_UDP(word || String(matches[0]?.number)));
    if (word === "" && found === undefined) return err(forwardErrors.PORT_NEEDED(list));
    if (found === undefined && !isNumber) return err(forwardErrors.PORT_UNKNOWN(word, list));
    const number = found?.number ?? this.#reachable(Number(word));
    if (!this.#isAllowed(number)) return err(forwardErrors.PORT_NOT_ALLOCATED(word, list));
    const index = this.#known.findIndex((known) => known.number === number);
    const { isOwn } = this.#network;
    const name = found?.name || undefined;
    // Another instance of the service gets other host ports.
    const selector = name ?? (isOwn || index < 0 ? String(number) : `#${index}`);
    return ok({ number, name, selector, is_host_port: !isOwn });
  }

  #matches(word: string): readonly Declared[] {
    if (word === "") {
      if (this.#known.length === 0) return this.#declared.filter(({ isTcp }) => !isTcp);
      return this.#known.length === 1 ? this.#known : [];
    }
    if (/^#\d+$/.test(word)) return this.#known.slice(Number(word.slice(1))).slice(0, 1);
    const number = /^\d+$/.test(word) ? this.#reachable(Number(word)) : undefined;
    return this.#declared.filter((port) => (number ? port.number === number : port.name === word));
  }

  /** Translates either end of a port mapping into the end that the agent connects to. */
  #reachable(port: number): number {
    const [from, to] = this.#network.isOwn
      ? (["host_port", "container_port"] as const)
      : (["container_port", "host_port"] as const);
    if (this.#mappings.some((mapping) => mapping[to] === port)) return port;
    return this.#mappings.find((mapping) => mapping[from] === port)?.[to] ?? port;
  }

  #isAllowed(port: number): boolean {
    const { isOwn, agentPorts } = this.#network;
    if (!(port >= 1 && port <= 65_535)) return false;
    const isAllocated = this.#ranges.some(({ begin, end }) => begin <= port && port <= end);
    return isOwn || (isAllocated && !agentPorts.includes(port));
  }

  /** The first few, for a task that declares none. */
  #allocated(): readonly Declared[] {
    return this.#ranges.slice(0, LISTED).flatMap(({ begin, end }) =>
      Array.from({ length: Math.min(Number(end - begin) + 1, LISTED) }, (_, at) => ({
        number: Number(begin) + at,
        name: undefined,
        isTcp: true,
      })),
    );
  }
}

function firstOfEach(ports: readonly Declared[]): readonly Declared[] {
  const first = new Map<number, Declared>();
  for (const port of ports) if (!first.has(port.number)) first.set(port.number, port);
  return [...first.values()];
}

function describe({ number, name }: Declared): string {
  return name ? `${name} (${number})` : String(number);
}
