import type { Group } from "../../../protocol/services/group.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import { parentOf, ROOT } from "../model/ids.ts";
import { FIRST_SERVICE_PORT, servicePortsOf } from "../model/service-ports.ts";
import { NO_CHANGE, type Tree, type TreeChange } from "../model/tree.ts";

/** A tree that gathers many additions into one change, at a constant cost for each. */
export class GrowingTree implements Tree {
  firstFreePort = FIRST_SERVICE_PORT;
  /** How many services and groups were looked up, which a long chain of dependencies multiplies. */
  lookups = 0;
  readonly #base: Tree;
  readonly #specs = new Map<string, RunSpec>();
  readonly #groups = new Map<string, Group>();
  readonly #children = new Map<string, Set<string>>();
  readonly #ports = new Set<number>();

  constructor(base: Tree) {
    this.#base = base;
  }

  add({ specs, groups }: Pick<TreeChange, "specs" | "groups">): void {
    for (const spec of specs) this.#specs.set(spec.id, spec);
    for (const group of groups) this.#groups.set(group.id, group);
    for (const port of specs.flatMap(servicePortsOf)) this.#ports.add(port);
    while (this.hasServicePort(this.firstFreePort)) this.firstFreePort++;
    for (const { id } of [...specs, ...groups])
      if (id !== ROOT) this.children(parentOf(id)).add(id);
  }

  change(): TreeChange {
    return { ...NO_CHANGE, specs: [...this.#specs.values()], groups: [...this.#groups.values()] };
  }

  spec(id: string): RunSpec | undefined {
    this.lookups++;
    return this.#specs.get(id) ?? this.#base.spec(id);
  }

  group(id: string): Group | undefined {
    this.lookups++;
    return this.#groups.get(id) ?? this.#base.group(id);
  }

  children(groupId: string): Set<string> {
    const ids = this.#children.get(groupId) ?? new Set(this.#base.children(groupId));
    this.#children.set(groupId, ids);
    return ids;
  }

  hasServicePort(port: number): boolean {
    return this.#ports.has(port) || this.#base.hasServicePort(port);
  }
}
