/** Sums up what the tasks of the services, jobs or runs on the screen use. */
import type { ListedTask } from "../../../../worker/protocol/records/lists.ts";
import type { Amounts } from "../../../../worker/protocol/records/records.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import type { Owner } from "./view.ts";

/** A sum takes a search for each row, so it is not repeated for every key and event. */
export class Usage {
  readonly #sums = new Map<string, Amounts | undefined>();
  /** The owners that were asked for since the last `refresh`, by title. */
  readonly #asked = new Map<string, Owner>();

  of(owner: Owner): Amounts | undefined {
    this.#asked.set(owner.title, owner);
    return this.#sums.get(owner.title);
  }

  get hasUnread(): boolean {
    return [...this.#asked.keys()].some((title) => !this.#sums.has(title));
  }

  /** Reads the sums of those `shown` that were asked for, and forgets all others. */
  async refresh(
    operator: Operator,
    shown: readonly (Owner | undefined)[],
    signal: AbortSignal,
  ): Promise<void> {
    const owners = shown.flatMap((owner) => (owner && this.#asked.get(owner.title)) ?? []);
    this.#asked.clear();
    const sums = await Promise.all(owners.map((owner) => sumOf(operator, owner, signal)));
    this.#sums.clear();
    for (const [at, { title }] of owners.entries()) this.#sums.set(title, sums[at]);
  }
}

async function sumOf(
  { records }: Operator,
  { filter }: Owner,
  signal: AbortSignal,
): Promise<Amounts | undefined> {
  const tasks = await allPages<"tasks", Pick<ListedTask, "measured">>("tasks", (page) =>
    records.search(
      "tasks",
      { ...filter, ...page, state: ["live"], fields: ["measured"] },
      { signal },
    ),
  ).catch((error: unknown) => {
    // An older cluster rejects the field.
    if (SchedulerError.is(error, "INVALID_CALL")) return [];
    throw error;
  });
  const samples = tasks.flatMap(({ measured }) => measured ?? []);
  const sum = (name: "cpus" | "mem"): number => samples.reduce((all, one) => all + one[name], 0);
  return samples.length > 0 ? { cpus: sum("cpus"), mem: sum("mem") } : undefined;
}
