/** Sums usage by the dimensions of a query, and prices it. */
import { type Amounts, timeOf } from "../../../protocol/records/records.ts";
import {
  type Priced,
  type Usage,
  type UsageDimension,
  type UsageGroup,
  usageMeasures,
} from "../../../protocol/records/usage.ts";
import { quantityOf } from "../../../resources/quantities.ts";
import { DAY_MS, periodStartMs } from "../../../std/periods.ts";
import { sortInSteps } from "../../../std/sort-in-steps.ts";
import { type Cell, RESOURCE_SECOND, usageIn } from "./sheet.ts";
import { addRates, type Tally } from "./tally.ts";

/** A cell, or a sum of cells that lacks what it is not grouped by. */
type Part = Partial<Cell> & Pick<Cell, "hourMs" | "tally"> & Pick<UsageGroup, "user">;

export interface Group {
  /** Orders the groups, and is the cursor after this one. */
  readonly place: string;
  readonly fields: Pick<UsageGroup, UsageDimension>;
  readonly tally: Tally;
}

interface Dimension<D extends UsageDimension> {
  key(part: Part): string | number | undefined;
  field(part: Part): UsageGroup[D];
}

const dimensions: { readonly [D in UsageDimension]: Dimension<D> } = {
  day: { key: dayMs, field: (part) => timeOf(dayMs(part)) },
  hour: { key: ({ hourMs }) => hourMs, field: ({ hourMs }) => timeOf(hourMs) },
  role: { key: ({ role }) => role, field: ({ role }) => role },
  user: { key: userOf, field: userOf },
  framework: { key: ({ framework }) => framework?.id, field: ({ framework }) => framework },
  agent: { key: ({ agent }) => agent?.id, field: ({ agent }) => agent },
};

export class Groups {
  readonly total: Tally = {};
  readonly #by: readonly UsageDimension[];
  readonly #groups = new Map<string, Group>();

  constructor(by: readonly UsageDimension[]) {
    this.#by = by;
  }

  get size(): number {
    return this.#groups.size;
  }

  /** The first part of a group gives it its names, so add the newest first. */
  add(part: Part): void {
    const key = this.#by.map((name) => dimensions[name].key(part)).join("\n");
    let group = this.#groups.get(key);
    if (group === undefined) {
      const fields = this.#by.map((name) => [name, dimensions[name].field(part)] as const);
      const place = fields.map(([, field]) => placeOf(field)).join(" ");
      group = { place, fields: Object.fromEntries(fields), tally: {} };
      this.#groups.set(key, group);
    }
    const sums = Object.entries(part.tally);
    addRates(group.tally, sums, 1);
    addRates(this.total, sums, 1);
  }

  addStored(group: UsageGroup): void {
    const tally: Tally = {};
    for (const measure of usageMeasures) {
      for (const [name, seconds] of Object.entries(group[measure]))
        tally[`${measure}:${name}`] = seconds * RESOURCE_SECOND;
    }
    this.add({ ...group, hourMs: Date.parse(group.hour ?? group.day ?? timeOf(0)), tally });
  }

  /** The groups after the cursor, in order. */
  after(cursor = ""): Generator<undefined, readonly Group[]> {
    const groups = [...this.#groups.values()].filter(({ place }) => place > cursor);
    return sortInSteps(groups, (a, b) => (a.place < b.place ? -1 : 1));
  }
}

export function pricedUsage(tally: Tally, prices: Amounts | undefined): Usage & Priced {
  const usage = usageIn(tally);
  if (prices === undefined) return usage;
  let cost = 0;
  for (const [name, seconds] of Object.entries(usage.allocated))
    cost += (quantityOf(prices, name) * seconds) / 3_600;
  return { ...usage, cost: Number(cost.toFixed(9)) };
}

function userOf({ user, author, framework }: Part): string | undefined {
  return user ?? author ?? framework?.principal;
}

function dayMs({ hourMs }: Part): number {
  return periodStartMs(hourMs, DAY_MS);
}

/** Names may change between two pages, so ids give the order. Shorter ones first: S9, S10. */
function placeOf(field: UsageGroup[UsageDimension] = "~"): string {
  return typeof field === "string"
    ? field
    : `${String(field.id.length).padStart(3, "0")}.${field.id}`;
}
