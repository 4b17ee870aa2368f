/**
 * Chooses the API's port. A configured port must be free. Otherwise the agent tries its previous
 * port, where surviving executors look for it, then the default, then any free port.
 */
import { join } from "node:path";
import { err, type Result } from "../../worker/std/result.ts";
import { lastPort, rememberPort } from "../host/http/last-port.ts";
import type { Config } from "../options/config.ts";
import { type Listener, listen } from "./server.ts";

/** The error is a sentence. */
export async function takePort(
  { listen: host, port, isPortGiven }: Pick<Config, "listen" | "port" | "isPortGiven">,
  metaDirectory: string,
  log: (line: string) => void,
): Promise<Result<Listener, string>> {
  const path = join(metaDirectory, "api-port");
  const previous = lastPort(path);
  const candidates = isPortGiven ? [port] : [...previous, port, 0];
  for (const candidate of candidates) {
    const listener = await listen({ host, port: candidate });
    if (listener.ok) {
      const left = previous.find((last) => last !== listener.value.port);
      if (left !== undefined) log(describeMove(left, listener.value.port, isPortGiven));
      const stored = rememberPort(path, listener.value.port);
      if (!stored.ok) listener.value.close();
      return stored.ok ? listener : stored;
    }
    const isTaken = listener.error === "EADDRINUSE" && !isPortGiven;
    if (!isTaken) {
      return err(
        `the agent API cannot listen on ${host}:${candidate}: ${listener.error}; choose another port with --port`,
      );
    }
  }
  return err(`the agent API found no free port on ${host}; set one with --port`);
}

function describeMove(from: number, to: number, isPortGiven: boolean): string {
  const why = isPortGiven ? "as set by --port" : `because ${from} is in use`;
  return `the agent API moved from port ${from} to ${to}, ${why}; custom executors that are still running cannot reconnect, so their tasks will be lost`;
}
