/**
 * Bounds what each top-level role stores, so that one team cannot fill the store.
 *
 * The bucket's listing is the only record. Each isolate repeats it every minute of an upload, and
 * adds its own parts in between, so uploads through several isolates can briefly pass the limit.
 */

import { type BlobBucket, pagesOf } from "./store.ts";

const MEASURED_MS = 60_000;
const REPORTED_PERCENT = 80;
/** R2 rejects two writes of one key within this time. */
const WRITE_INTERVAL_MS = 1_000;

interface Store {
  readonly bucket: BlobBucket;
  /** The cluster's. */
  readonly id: string;
  readonly nowMs: number;
}

interface Total {
  bytes: number;
  readonly measuredMs: number;
  /** `bytes` includes transfers that have been deleted. */
  isTooHigh?: true;
}

export class UploadLimit {
  readonly bytes: number;
  /** By cluster and top-level role. */
  readonly #totals = new Map<string, Total>();

  constructor(bytes: number) {
    this.bytes = bytes;
  }

  /** Counts a part, unless it does not fit. */
  async admits(store: Store, role: string, bytes: number): Promise<boolean> {
    if (this.bytes === Infinity) return true;
    const team = topRoleOf(role);
    const known = this.#totals.get(`${store.id}/${team}`);
    const isFresh =
      known !== undefined &&
      store.nowMs - known.measuredMs < MEASURED_MS &&
      !(known.isTooHigh && this.#percentOf(known.bytes + bytes) !== undefined);
    const total = isFresh ? known : await this.#measure(store, team);
    const [before, after] = [total.bytes, total.bytes + bytes];
    if (after <= this.bytes) total.bytes = after;
    if (!isFresh || this.#percentOf(before) !== this.#percentOf(after))
      await this.#report(store, team, after);
    return after <= this.bytes;
  }

  /** Call it after blobs were deleted. */
  async refresh(store: Store): Promise<void> {
    this.#totals.clear();
    for (const team of (await nearlyFullRoles(store)).keys())
      await this.#report(store, team, (await this.#measure(store, team)).bytes);
  }

  /** Transfers are deleted often, so this measures only a team that is reported as nearly full. */
  async noteDeletion(store: Store, role: string): Promise<void> {
    const team = topRoleOf(role);
    const known = this.#totals.get(`${store.id}/${team}`);
    if (known) known.isTooHigh = true;
    if (!(await nearlyFullRoles(store)).has(team)) return;
    const report = async () => this.#report(store, team, (await this.#measure(store, team)).bytes);
    if (await report()) return;
    // The team's last upload may have just written the report, and no later one may correct it.
    await new Promise((resolve) => setTimeout(resolve, WRITE_INTERVAL_MS));
    await report();
  }

  async #measure({ bucket, id, nowMs }: Store, team: string): Promise<Total> {
    const total = { bytes: 0, measuredMs: nowMs };
    for (const prefix of [`${encodeURIComponent(team)}/`, encodeURIComponent(`${team}/`)]) {
      for await (const page of pagesOf(bucket, `${id}/${prefix}`, []))
        for (const { size } of page) total.bytes += size;
    }
    this.#totals.set(`${id}/${team}`, total);
    return total;
  }

  /** Undefined while it is not worth a report. */
  #percentOf(bytes: number): number | undefined {
    const percent = Math.min(Math.floor((100 * bytes) / this.bytes), 100);
    return percent >= REPORTED_PERCENT ? percent : undefined;
  }

  /** False if the write has failed. The next measurement repeats it. */
  async #report(store: Store, team: string, bytes: number): Promise<boolean> {
    const [roles, percent] = [await nearlyFullRoles(store), this.#percentOf(bytes)];
    if (roles.get(team) === percent) return true;
    if (percent === undefined) roles.delete(team);
    else roles.set(team, percent);
    const written = store.bucket.put(reportKey(store.id), JSON.stringify([...roles]));
    return await written.then(() => true).catch(() => false);
  }
}

/** The percentage of the limit that each such role has used, as of its last upload or deletion. */
export async function nearlyFullRoles({ bucket, id }: Store): Promise<Map<string, number>> {
  return new Map(JSON.parse((await (await bucket.get(reportKey(id)))?.text()) ?? "[]"));
}

export function topRoleOf(role: string): string {
  return role.replace(/\/.*/, "");
}

function reportKey(id: string): string {
  return `${id}/nearly-full`;
}
