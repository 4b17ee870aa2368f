/** The surroundings of a `TestCluster`: an instant and reliable network, and the trace. */
import type { Outcome } from "../../worker/core/master.ts";
import type { Input } from "../../worker/core/state/input.ts";
import type { AgentRow, FrameworkRow, TaskRow } from "../../worker/core/state/rows.ts";
import { shortId } from "../../worker/protocol/ids.ts";
import type { Change } from "../../worker/std/table.ts";
import type { ControlPlaneOptions } from "./hosts/control-plane.ts";
import { Environment, type HostFault } from "./hosts/environment.ts";

/** Under this key, our own simulator gives a `TestCluster` further faults. It is not published. */
export const HOST_OPTIONS = Symbol("host options");

type HostOptions = (world: TestWorld) => ControlPlaneOptions;

export function hostOptionsOf(options: object, world: TestWorld): ControlPlaneOptions {
  // Only the simulator has the key.
  return (options as { [HOST_OPTIONS]?: HostOptions })[HOST_OPTIONS]?.(world) ?? {};
}

export class TestWorld extends Environment {
  /** Faults happen only where the test asks for them. */
  fault: (kind: HostFault) => boolean = () => false;
  readonly lines: string[] = [];
  readonly startMs: number;
  /** When each task was launched. A task that is killed at that instant is left out. */
  readonly #launchedMs = new Map<string, number>();

  constructor(seed: number, startMs: number) {
    super(seed);
    this.startMs = startMs;
    this.clock.nowMs = startMs;
  }

  /** A loop of launches and kills does not raise this count. */
  get taskCount(): number {
    return this.#launchedMs.size;
  }

  /** A call outside any wait can then end, although no time passes. */
  delayMs(): number {
    return 0;
  }

  wallMs(): number {
    return this.clock.nowMs;
  }

  trace(who: string, text: () => string): void {
    const seconds = ((this.clock.nowMs - this.startMs) / 1_000).toFixed(3);
    this.lines.push(`${seconds.padStart(9)}  ${who.padEnd(9)} ${text()}`);
  }

  /** Traces the calls of schedulers, and what they would call a change of state. */
  traceTurn(input: Input, { changes, effects }: Outcome): void {
    const lines = changes.flatMap((change) => changeText(change) ?? []);
    if (input.type === "SCHEDULER_CALL") {
      const { type, kill, acknowledge } = input.call;
      lines.unshift(`receives ${type} ${(kill ?? acknowledge)?.task_id.value ?? ""}`.trimEnd());
    }
    // A rejected subscription leaves nothing else behind.
    for (const effect of effects) {
      if (effect.type === "SEND_EVENT" && effect.event.error !== undefined)
        lines.push(`sends ERROR: ${effect.event.error.message}`);
    }
    for (const line of lines) this.trace("master", () => line);
    for (const { table, before, after } of changes) {
      if (table !== "task" || after === undefined) continue;
      const { id, state } = after as TaskRow;
      if (before === undefined) this.#launchedMs.set(id, this.clock.nowMs);
      if (state === "TASK_KILLED" && this.#launchedMs.get(id) === this.clock.nowMs)
        this.#launchedMs.delete(id);
    }
  }
}

/** A `Change` does not know the type of its table's rows; hence the casts. */
function changeText({ table, before, after }: Change): string | undefined {
  if (after === undefined) return undefined;
  if (table === "task") {
    const { id, state } = after as TaskRow;
    return (before as TaskRow | undefined)?.state === state ? undefined : `task ${id} is ${state}`;
  }
  if (table !== "agent" && table !== "framework") return undefined;
  type Connected = AgentRow | FrameworkRow;
  const row = after as Connected;
  const { state } = row.connection;
  if ((before as Connected | undefined)?.connection.state === state) return undefined;
  return `${table} ${"hostname" in row ? row.hostname : shortId(row.id)} is ${state}`;
}
