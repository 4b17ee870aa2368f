/**
 * Reports the router's counts after each minute with requests, and its faults when they change.
 * A router without requests sends nothing.
 */

import { randomUUID } from "node:crypto";
import {
  mergeTallies,
  REPORTED_SERVICES_MAX,
  requestsIn,
  type Tallies,
  TRAFFIC_PATH,
  type TrafficReport,
} from "../../worker/protocol/link/traffic.ts";
import { isSameJson } from "../../worker/std/plain-json.ts";
import type { Poster } from "../host/link/poster.ts";
import type { Log } from "../host/log.ts";
import type { Gateway } from "./gateway.ts";
import { FAULT_MS, nextWindow, type Window } from "./request-faults.ts";

const MINUTE_MS = 60_000;
const TIMEOUT_MS = 3_000;

type Faults = Pick<TrafficReport, "faults" | "extents">;
const NO_FAULTS: Faults = { faults: {}, extents: {} };

interface Parts {
  readonly gateway: Pick<Gateway, "takeTraffic">;
  readonly poster: Pick<Poster, "post">;
  readonly hostname: string;
  readonly agentId: () => string | undefined;
  readonly log: Log;
}

export class TrafficReports {
  readonly #parts: Parts;
  readonly #windows = new Map<string, Window>();
  #startMs: number | undefined;
  /** The requests that are in no batch yet, and the minute of the first. */
  #open: { readonly minute: number; readonly tallies: Tallies } | undefined;
  /** Kept until the control plane has it. */
  #batch: { readonly id: string; readonly minute: number; readonly tallies: Tallies } | undefined;
  #sent = { faults: NO_FAULTS, minute: 0 };
  #refusal: string | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Call it every few seconds. */
  async round(nowMs: number): Promise<void> {
    const minute = Math.floor(nowMs / MINUTE_MS);
    await this.#read(nowMs, minute);
    // The first requests after a pause should not have to wait for the minute's end.
    if (
      this.#open &&
      !this.#batch &&
      (this.#open.minute !== minute || minute > this.#sent.minute + 1)
    )
      [this.#batch, this.#open] = [{ id: randomUUID(), ...this.#open }, undefined];
    const faults = this.#faults(nowMs);
    const isRenewalDue =
      minute !== this.#sent.minute && Object.keys(faults?.faults ?? {}).length > 0;
    const hasNews = faults && !isSameJson(faults, this.#sent.faults);
    if (!(this.#batch || isRenewalDue || hasNews) || !(await this.#post(faults, nowMs))) return;
    this.#batch = undefined;
    this.#sent = { faults: faults ?? NO_FAULTS, minute };
  }

  async #read(nowMs: number, minute: number): Promise<void> {
    const samples = await this.#parts.gateway.takeTraffic();
    for (const id of new Set([...this.#windows.keys(), ...Object.keys(samples)])) {
      const window = nextWindow(this.#windows.get(id), samples[id], nowMs);
      if (window) this.#windows.set(id, window);
      else this.#windows.delete(id);
    }
    const counted = Object.entries(samples).filter(([, { tally }]) => requestsIn(tally) > 0);
    if (counted.length === 0) return;
    const added = Object.fromEntries(counted.map(([id, { tally }]) => [id, tally]));
    this.#open = { minute, ...this.#open, tallies: mergeTallies(this.#open?.tallies ?? {}, added) };
  }

  /** Undefined at first: a restart of the agent must not end the faults that it reported before. */
  #faults(nowMs: number): Faults | undefined {
    this.#startMs ??= nowMs;
    if (Math.abs(nowMs - this.#startMs) < FAULT_MS + 10_000) return undefined;
    const found = [...this.#windows]
      .flatMap(([id, { fault }]) => (fault ? { id, ...fault } : []))
      .slice(0, REPORTED_SERVICES_MAX);
    return {
      faults: Object.fromEntries(found.map(({ id, code }) => [id, code])),
      extents: Object.fromEntries(
        found.flatMap(({ id, extent }) => (extent ? [[id, extent]] : [])),
      ),
    };
  }

  /** False: try again. */
  async #post(faults: Faults | undefined, nowMs: number): Promise<boolean> {
    const { poster, hostname, agentId, log } = this.#parts;
    // The middle of the minute, as an age, because the control plane's clock may differ.
    const batch = this.#batch && {
      id: this.#batch.id,
      ageMs: Math.max(0, nowMs - (this.#batch.minute + 0.5) * MINUTE_MS),
      tallies: this.#batch.tallies,
    };
    const report: TrafficReport = { hostname, ...faults, batch };
    const body = JSON.stringify({ ...report, agentId: agentId() });
    const posted = await poster.post(TRAFFIC_PATH, body, { timeoutMs: TIMEOUT_MS });
    if (posted.ok) return true;
    if (posted.error.code !== "STATUS" || posted.error.status >= 429) return false;
    const refusal = posted.error.body.slice(0, 500);
    if (refusal !== this.#refusal) log(`cannot report the router's requests: ${refusal}`);
    this.#refusal = refusal;
    return true;
  }
}
