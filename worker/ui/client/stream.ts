/** Keeps one stream of events open for as long as anybody listens. */
import { type ClusterEvent, eventTypes } from "../../protocol/records/events.ts";
import { pause } from "../../sdk/back-off.ts";
import { followEvents } from "../../sdk/follow-events.ts";
import { request } from "./request.ts";

export type Link =
  { readonly state: "CONNECTING" | "LIVE" } | { readonly state: "LOST"; readonly sinceMs: number };

export type StreamMessage = { readonly link: Link } | { readonly events: readonly ClusterEvent[] };

/** A reader of offers makes the master write a row for each, so pages poll for those. */
const types = [...new Set(eventTypes.map((type) => type.replace(/\..*/, "")))].filter(
  (subject) => subject !== "offer" && subject !== "usage",
);

/** Outlasts a restart of the stream. */
interface Outage {
  sinceMs?: number;
}

const BATCH_MS = 10;
/** Browsers run the timers of hidden tabs once a minute; a longer pause was a sleep. */
const ASLEEP_MS = 70_000;
const RETRY_MS = 3_000;

/** Returns a function that begins the stream anew: with other credentials, or after a sleep. */
export function startStream(prefix: string, post: (message: StreamMessage) => void): () => void {
  let stop = new AbortController();
  const outage: Outage = {};
  const restart = (): void => {
    stop.abort();
    stop = new AbortController();
    post({ link: { state: "CONNECTING" } });
    void runStream(prefix, post, { signal: stop.signal, outage });
  };
  let tickMs = Date.now();
  setInterval(() => {
    if (Date.now() - tickMs > ASLEEP_MS) {
      outage.sinceMs ??= tickMs;
      restart();
    }
    tickMs = Date.now();
  }, RETRY_MS);
  addEventListener("online", restart);
  restart();
  return restart;
}

/** After LOST, events may be missing: listeners read everything again at the next LIVE. */
async function runStream(
  prefix: string,
  post: (message: StreamMessage) => void,
  { signal, outage }: { signal: AbortSignal; outage: Outage },
): Promise<void> {
  const batch: ClusterEvent[] = [];
  const onConnected = (): void => {
    outage.sinceMs = undefined;
    post({ link: { state: "LIVE" } });
  };
  const onDisconnected = (): void => {
    outage.sinceMs ??= Date.now();
    post({ link: { state: "LOST", sinceMs: outage.sinceMs } });
  };
  const open = (path: string, signal: AbortSignal) => request(prefix + path, { signal });
  while (!signal.aborted) {
    try {
      for await (const event of followEvents(
        open,
        { types },
        { signal, onConnected, onDisconnected },
      )) {
        if (batch.push(event) === 1) setTimeout(() => post({ events: batch.splice(0) }), BATCH_MS);
      }
    } catch {
      onDisconnected();
      await pause(RETRY_MS * (0.5 + Math.random()), signal);
    }
  }
}
