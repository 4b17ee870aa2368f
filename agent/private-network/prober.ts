/**
 * Probes other machines by connecting to a closed port through the tunnel. Their kernels respond
 * with a reset, so an agent that is busy, restarting or of an earlier release does not look dead.
 */

import { connect } from "node:net";
import { addressIn } from "../../worker/std/subnets.ts";
import { errnoOf } from "../system/files.ts";
import type { ProbeFacts } from "./link-state.ts";
import { PROBE_PORT } from "./wireguard.ts";

const TICK_MS = 250;
const TICKS_PER_PROBE = 4;
/** With more than 100 peers, each is probed less often. */
const PROBES_PER_TICK = 25;
/** A missing response is confirmed with a probe in each tick, up to this many. */
const QUICK_PROBES = 12;
const TIMEOUT_MS = 3_000;

interface Target {
  readonly ip: string;
  dueTick: number;
  hasResponded: boolean;
  unanswered: number;
  firstUnansweredMs: number;
}

export class Prober {
  readonly #onTick: () => void;
  readonly #probe: typeof responds;
  /** By subnet. */
  #targets = new Map<string, Target>();
  #timer: NodeJS.Timeout | undefined;
  #ticks = 0;

  /** `onTick` is called whenever the facts may have changed. */
  constructor(onTick: () => void, probe = responds) {
    this.#onTick = onTick;
    this.#probe = probe;
  }

  /** Without subnets, it has no timer. */
  watch(subnets: readonly string[]): void {
    const fresh = { dueTick: 0, hasResponded: false, unanswered: 0, firstUnansweredMs: 0 };
    this.#targets = new Map(
      subnets.map((it) => [it, this.#targets.get(it) ?? { ...fresh, ip: addressIn(it, 1) }]),
    );
    if (subnets.length > 0) this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref();
    else this.#timer = void clearInterval(this.#timer);
  }

  /** Undefined: it is not watched. */
  factsOf(subnet: string): ProbeFacts | undefined {
    const target = this.#targets.get(subnet);
    if (target === undefined) return undefined;
    const { hasResponded, unanswered, firstUnansweredMs } = target;
    const unansweredForMs = unanswered > 0 ? performance.now() - firstUnansweredMs : 0;
    return { hasResponded, unanswered, unansweredForMs };
  }

  #tick(): void {
    const now = ++this.#ticks;
    const due = [...this.#targets.values()].filter(({ dueTick }) => dueTick <= now);
    for (const target of due.sort((a, b) => a.dueTick - b.dueTick).slice(0, PROBES_PER_TICK)) {
      if (target.unanswered++ === 0) target.firstUnansweredMs = performance.now();
      target.dueTick = now + (target.unanswered < QUICK_PROBES ? 1 : TICKS_PER_PROBE);
      void this.#probe(target.ip).then((hasResponded) => {
        if (hasResponded)
          Object.assign(target, { hasResponded, unanswered: 0, dueTick: now + TICKS_PER_PROBE });
      });
    }
    this.#onTick();
  }
}

function responds(ip: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: ip, port: PROBE_PORT, timeout: TIMEOUT_MS }).unref();
    const end = (hasResponded: boolean): void => {
      socket.destroy();
      resolve(hasResponded);
    };
    socket.on("connect", () => end(true)).on("timeout", () => end(false));
    socket.on("error", (error) => end(errnoOf(error) === "ECONNREFUSED"));
  });
}
