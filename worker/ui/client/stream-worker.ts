/**
 * Shares one stream among a browser's tabs, which have only six connections to a host between them.
 * The worker's name is the cluster's prefix.
 */
import { runStream, type StreamMessage } from "./stream.ts";

const ports = new Set<MessagePort>();
let latest: StreamMessage = { link: { state: "CONNECTING" } };

function post(message: StreamMessage): void {
  if ("link" in message) latest = message;
  for (const port of ports) port.postMessage(message);
}

addEventListener("connect", (event) => {
  for (const port of event instanceof MessageEvent ? event.ports : []) {
    ports.add(port);
    port.postMessage(latest);
  }
});

void runStream(self.name, post, new AbortController().signal);
