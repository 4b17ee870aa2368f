/**
 * Decides when `--link auto` polls, and when it tries a socket again. A socket that opens proves
 * little, because a proxy may cut it soon; so the pauses keep growing until one has lasted.
 */
import type { LinkSocket, SocketRuntime } from "./socket.ts";

/** The pause before the next upgrade doubles up to the last value. */
const RETRY_FIRST_MS = 20_000;
const RETRY_LAST_MS = 1_800_000;
/** Sockets that last this long cost less than polls. */
const LASTING_MS = 120_000;
const CUTS_MAX = 3;

export class Fallback {
  /** ON and RETRYING both poll. In RETRYING, the next poll tries an upgrade too. */
  state: "OFF" | "ON" | "RETRYING" = "OFF";
  readonly #address: string;
  readonly #runtime: SocketRuntime;
  /** Sockets in a row that ended early, with no outage between them. */
  #cuts = 0;
  /** As the last socket named it. */
  #relayLife: number | undefined;
  /** The last pause. Undefined while sockets work. */
  #pauseMs: number | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(address: string, runtime: SocketRuntime) {
    this.#address = address;
    this.#runtime = runtime;
  }

  get suspectsCuts(): boolean {
    return this.state === "OFF" && this.#cuts >= CUTS_MAX;
  }

  begin(why: string): void {
    const lastMs = this.#pauseMs;
    if (lastMs === undefined)
      this.#runtime.log(
        `cannot open a WebSocket to ${this.#address} (${why}); using long polling, and will retry later`,
      );
    this.#pauseMs = lastMs === undefined ? RETRY_FIRST_MS : Math.min(2 * lastMs, RETRY_LAST_MS);
    this.state = "ON";
    this.#setTimer(this.#pauseMs, () => {
      this.state = "RETRYING";
    });
  }

  /** The control plane was away, which explains the cuts. */
  noteOutage(): void {
    this.#cuts = 0;
  }

  /** Call with each socket that opens. */
  watch(socket: LinkSocket): void {
    // A restart of the relay explains the last cut, even if no request has failed.
    if (this.state === "OFF" && socket.relayLife !== this.#relayLife) this.noteOutage();
    this.#relayLife = socket.relayLife;
    this.state = "OFF";
    if (this.#cuts === 0) this.#recovered();
    socket.onLost = (how) => {
      // Silence takes most of a minute to notice. A second one could make the agent unreachable.
      this.#cuts += how === "SILENT" ? CUTS_MAX : 1;
    };
    this.#setTimer(LASTING_MS, () => {
      socket.onLost = undefined;
      if (socket.state === "OPEN") this.#recovered();
    });
  }

  close(): void {
    this.#cancelTimer?.();
  }

  #recovered(): void {
    if (this.#pauseMs !== undefined)
      this.#runtime.log(
        `the WebSocket to ${this.#address} works now, so the agent has stopped long polling`,
      );
    this.#pauseMs = undefined;
    this.#cuts = 0;
  }

  #setTimer(delayMs: number, then: () => void): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.#runtime.after(delayMs, then);
  }
}
