/**
 * Shares one stream among a browser's tabs, which have only six connections to a host between them.
 * The worker's name is the cluster's prefix.
 */
import { type StreamMessage, startStream } from "./stream.ts";

const ports = new Set<MessagePort>();
let latest: StreamMessage = { link: { state: "CONNECTING" } };

function post(message: StreamMessage): void {
  if ("link" in message) latest = message;
  for (const port of ports) port.postMessage(message);
}

const restart = startStream(self.name, post);

addEventListener("connect", (event) => {
  for (const port of event instanceof MessageEvent ? event.ports : []) {
    ports.add(port);
    port.onmessage = restart;
    // A new page may come from signing in.
    if ("link" in latest && latest.link.state === "LOST") restart();
    else port.postMessage(latest);
  }
});
