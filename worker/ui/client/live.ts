/** This tab's end of the event stream. */
import type { ClusterEvent } from "../../protocol/records/events.ts";
import { PREFIX } from "./links.ts";
import { Store } from "./store.ts";
import type { Link, StreamMessage } from "./stream.ts";

export const link = new Store<Link>({ state: "CONNECTING" });
/** Each batch as it arrives. */
export const newEvents = new Store<readonly ClusterEvent[]>([]);

function receive(message: StreamMessage): void {
  if ("link" in message) link.set(message.link);
  else newEvents.set(message.events);
}

let restart = (): void => {};

export function restartLive(): void {
  restart();
}

/** Reads wait for the stream, but a proxy may hold it back for good. */
const CONNECTING_MS = 3_000;

export function startLive(): void {
  setTimeout(
    () => link.get().state === "CONNECTING" && link.set({ state: "LOST", sinceMs: Date.now() }),
    CONNECTING_MS,
  );
  if (typeof SharedWorker === "function") {
    const { port } = new SharedWorker(STREAM_WORKER, { name: PREFIX });
    port.onmessage = ({ data }) => receive(data);
    restart = () => port.postMessage("restart");
  } else {
    // Some mobile browsers have no shared workers.
    void import("./stream.ts").then(({ startStream }) => {
      restart = startStream(PREFIX, receive);
    });
  }
}
