/** Watches the steps of one built-in framework, and evicts its object. */

import type { Instance } from "../../../agent/testing/hosts/object.ts";
import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import type { Core, Kinds } from "../../../worker/frameworks/core/contract.ts";
import type { FrameworkPorts } from "../../../worker/frameworks/host/framework-host.ts";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { builtIns } from "../../../worker/frameworks/index.ts";
import { Table } from "../../../worker/std/table.ts";
import type { FaultyPlane } from "../faulty-plane.ts";
import { Violation, type World } from "../world.ts";
import { stepText } from "./step-text.ts";
import type { Step, Workload } from "./workload.ts";

/** Each step's number is written in its transaction, and so shows whether the step survived. */
const LAST_STEP = ["simulator", "last step"] as const;
const STEPS_AT_ONCE_MAX = 200;

interface Observed {
  readonly name: BuiltInName;
  readonly world: World;
  readonly plane: FaultyPlane;
  readonly workload: Workload;
}

export class Observer {
  readonly #of: Observed;
  readonly #pending = new Map<number, Step<Kinds>>();
  #steps = 0;
  #moment = { atMs: 0, steps: 0 };

  constructor(of: Observed) {
    this.#of = of;
  }

  port(instance: Instance): FrameworkPorts["observe"] {
    const { name, world, plane } = this.#of;
    const texts = plane.texts(name);
    const lastStep = () => Number(texts.get(...LAST_STEP) ?? 0);
    const afterTransaction = async (): Promise<void> => {
      const number = lastStep();
      if (instance.status === "ENDED" || this.#evicts()) return;
      await texts.sync();
      if (plane.texts(name) === texts) this.#release(number);
    };
    return (state, stamped) => (outcome) => {
      if (instance.status === "ENDED") return;
      if (stamped.input.type === "RESTARTED") {
        this.#release(lastStep());
        this.#pending.clear();
      }
      const step = { ...stamped, ...outcome };
      this.#pending.set(++this.#steps, step);
      if (outcome.changes.length > 0) texts.set(...LAST_STEP, String(this.#steps));
      this.#check(state, step);
      if (stamped.input.type !== "RESTARTED")
        Promise.resolve()
          .then(afterTransaction)
          .catch((thrown) => world.clock.fail(thrown));
    };
  }

  #release(last: number): void {
    for (const [number, step] of this.#pending) {
      if (number > last) return;
      this.#pending.delete(number);
      this.#of.workload.stepped?.(step);
    }
  }

  #evicts(): boolean {
    const { name, world, plane } = this.#of;
    const isForced =
      world.options.restartAlways && world.faultsOn && world.dice(name).below(5) === 0;
    if (!world.fault("builtInEvicted") && !isForced) return false;
    world.trace(name, () => "evicted");
    plane.framework(name).evict();
    return true;
  }

  #check(state: unknown, step: Step<Kinds>): void {
    const { name, world, plane, workload } = this.#of;
    world.trace(name, () => stepText(step));
    if (!world.options.restartAlways) world.audit.add(step.changes.map(({ after }) => after));
    if (this.#moment.atMs !== step.nowMs) this.#moment = { atMs: step.nowMs, steps: 0 };
    if (++this.#moment.steps > STEPS_AT_ONCE_MAX) throw new Violation(`${name} spins`);
    if (!world.checked) return;
    workload.checkState?.(state);
    const { core } = builtIns[name];
    const loaded = core.load(new Store(plane.texts(name)));
    const again = durableParts(core, loaded);
    for (const [part, value] of durableParts(core, state)) {
      if (value !== again.get(part))
        throw new Violation(
          `${name} loses ${part} in a reload: ${value} becomes ${again.get(part)}`,
        );
    }
  }
}

/** Each table with its rows in order, and the demand that follows from them. */
function durableParts(core: Core<Kinds>, state: unknown): ReadonlyMap<string, string> {
  const tables = Object.values(state ?? {}).filter((part) => part instanceof Table);
  const { roles, wanting } = core.demand(state);
  return new Map([
    ...tables.map((table) => [table.name, JSON.stringify(table.rows())] as const),
    ["its demand", JSON.stringify([roles.toSorted(), wanting.toSorted()])],
  ]);
}
