/** `--router`: has the gateway serve the hostnames of services (ingress.md). */

import { join } from "node:path";
import { DEFAULT_ROUTER_PORT, type RouterInfo } from "../../worker/protocol/agents/router.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { lastPort, rememberPort } from "../host/http/last-port.ts";
import type { Trust } from "../host/http/trusted-proxies.ts";
import type { Log } from "../host/log.ts";
import type { Gateway } from "./gateway.ts";

export interface RouterOptions extends Omit<RouterInfo, "port"> {
  /** 0: the previous port, or any. Undefined: the previous port, the default, or any. */
  readonly port: number | undefined;
  readonly trust: Trust;
}

export interface Router {
  readonly info: RouterInfo;
  metrics(): Promise<Record<string, number>>;
}

/** Listens before there are endpoints, as the agent announces the port. Errors are sentences. */
export async function openRouter(
  gateway: Gateway,
  options: RouterOptions | undefined,
  metaDirectory: string,
  log: Log,
): Promise<Result<Router | undefined, string>> {
  if (options === undefined) return ok(void (await gateway.listen("router", undefined)));
  const { ip, port, hasLocalNames, trust } = options;
  const path = join(metaDirectory, "router-port");
  const ports = port ? [port] : [...lastPort(path), port ?? DEFAULT_ROUTER_PORT, 0];
  await gateway.configure({ hasLocalNames, trust });
  let started: Result<number, string> = err("EADDRINUSE");
  for (const each of ports) {
    started = await gateway.listen("router", { ip, port: each });
    if (started.ok || started.error !== "EADDRINUSE") break;
  }
  if (!started.ok) {
    const why = started.error === "EADDRINUSE" ? "the port is in use" : started.error;
    return err(`the router cannot listen on ${ip}:${ports[0]}: ${why}; change --router`);
  }
  const stored = rememberPort(path, started.value);
  if (!stored.ok) return stored;
  const moved = [0, started.value].includes(ports[0] ?? 0) ? "" : `, because ${ports[0]} is in use`;
  log(`routing HTTP requests for services at ${ip}:${started.value}${moved}`);
  return ok({
    info: { ip, port: started.value, hasLocalNames },
    metrics: () => gateway.metrics(),
  });
}
