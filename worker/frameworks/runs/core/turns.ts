/**
 * The order of a role's pending runs: by priority, then by how much each person is using, then by
 * age. It follows from the running instances, so nothing is stored for it.
 */

import { runClaimId } from "../../../protocol/run-tasks.ts";
import { totalScalars } from "../../../sdk/placement/needs.ts";
import type { Claims } from "../../core/claims.ts";
import type { RunRow } from "./rows.ts";

/** An instance counts as its largest part, in CPUs, with the proportions of a common machine. */
const CPUS_PER = { cpus: 1, mem: 1 / 4_096, gpus: 8 };

interface Person {
  /** Live runs. */
  runs: number;
  /** In thousandths of a CPU, so that it returns to exactly 0. */
  use: number;
  /** Grows with each launch. 0 if there was none. */
  lastLaunch: number;
}

export class Turns {
  readonly #people = new Map<string, Person>();
  #launches = 0;

  countRun(run: RunRow, by: 1 | -1): void {
    const key = personOf(run);
    const person = this.#people.get(key) ?? { runs: 0, use: 0, lastLaunch: 0 };
    person.runs += by;
    if (person.runs === 0) this.#people.delete(key);
    else this.#people.set(key, person);
  }

  countRunning(run: RunRow, by: 1 | -1): void {
    const person = this.#people.get(personOf(run));
    if (person === undefined) return;
    const scalars = totalScalars(run.needs);
    const parts = Object.entries(CPUS_PER).map(([name, per]) => (scalars.get(name) ?? 0) * per);
    person.use += by * Math.round(1_000 * Math.max(...parts));
    if (by === 1) person.lastLaunch = ++this.#launches;
  }

  inOrder(runs: readonly RunRow[], claims: Claims): readonly RunRow[] {
    const keyed = runs.map((run) => {
      const { use = 0, lastLaunch = 0 } = this.#people.get(personOf(run)) ?? {};
      // While resources are held for a run, its colleagues' use falls. It must not lose its place
      // to them, or a large run would never start.
      const isClaimed = claims.has(runClaimId(run.id));
      return { run, use, lastLaunch, person: personOf(run), isClaimed };
    });
    const claiming = new Set(keyed.filter((it) => it.isClaimed).map((it) => it.person));
    for (const each of keyed) if (claiming.has(each.person)) each.use = 0;
    keyed.sort(
      (a, b) =>
        (b.run.priority ?? 0) - (a.run.priority ?? 0) ||
        a.use - b.use ||
        a.lastLaunch - b.lastLaunch ||
        a.run.seq - b.run.seq,
    );
    return keyed.map(({ run }) => run);
  }
}

/** People who share a token, or a cluster without authentication, differ by their Unix users. */
function personOf({ role, owner = "", user = "" }: RunRow): string {
  return `${role} ${owner}\n${user}`;
}
