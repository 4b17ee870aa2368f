/** `--router`: serves the host names of services (urls.md). */

import { join } from "node:path";
import { DEFAULT_ROUTER_PORT, type RouterInfo } from "../../worker/protocol/router.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { EndpointCopy } from "../endpoints/copy.ts";
import { lastPort, rememberPort } from "../shell/last-port.ts";
import type { Log } from "../shell/log.ts";
import { limitsOfProcess } from "./limits.ts";
import { RouterServer } from "./server.ts";
import { RouteTable } from "./table.ts";

export interface RouterOptions extends Omit<RouterInfo, "port"> {
  /** 0: the previous port, or any. Undefined: the previous port, the default, or any. */
  readonly port: number | undefined;
}

export interface Router extends Pick<RouterServer, "close" | "metrics"> {
  readonly info: RouterInfo;
  /** The agent announces the port, so it listens before it has the endpoints. */
  follow(endpoints: EndpointCopy): void;
}

/** The error is a sentence. */
export async function openRouter(
  { ip, port, hasLocalNames }: RouterOptions,
  metaDirectory: string,
  log: Log,
): Promise<Result<Router, string>> {
  const table = new RouteTable({ hasLocalNames });
  const server = new RouterServer(table, limitsOfProcess());
  const path = join(metaDirectory, "router-port");
  const [first = 0, ...others] = port
    ? [port]
    : [...lastPort(path), port ?? DEFAULT_ROUTER_PORT, 0];
  let listening = await server.listen({ ip, port: first });
  for (const other of others) {
    if (listening.ok || listening.error !== "EADDRINUSE") break;
    listening = await server.listen({ ip, port: other });
  }
  if (!listening.ok) {
    const why = listening.error === "EADDRINUSE" ? "the port is in use" : listening.error;
    return err(`the router cannot listen on ${ip}:${first}: ${why}; change --router`);
  }
  const stored = rememberPort(path, listening.value);
  if (!stored.ok) return stored;
  const moved = first === 0 || first === listening.value ? "" : `, because port ${first} is in use`;
  log(`routing HTTP requests for services at ${ip}:${listening.value}${moved}`);
  return ok({
    info: { ip, port: listening.value, hasLocalNames },
    follow: (endpoints) => table.follow(endpoints),
    close: () => server.close(),
    metrics: () => server.metrics(),
  });
}
