/** Finds the certificates of this machine's Caddy that should have been renewed by now. */

import { wildcardOf } from "../../worker/protocol/services/hosts.ts";
import { taskInfo } from "../core/facts.ts";
import type { RunRow } from "../core/rows.ts";
import type { AgentState } from "../core/state.ts";
import { volumesOfTask } from "../core/volumes.ts";
import type { EndpointCopy } from "../endpoints/copy.ts";
import { volumePath } from "../host/volumes/volumes.ts";
import { CaddyStorage, type Validity } from "./storage.ts";

const WARNING_MAX_MS = 14 * 86_400_000;
/** Caddy renews a certificate when a third of its lifetime is left. */
const WARNING_SHARE = 1 / 6;
/** A check reads a file's time for each host. */
const EVERY_MS = 60_000;
/** A restart of Caddy renews nothing. */
const RESTART_MS = 600_000;
const ADVICE = {
  ordered:
    "Caddy renews it during a visit. Open the site, and check that its DNS record and ports 80 and 443 lead to this machine",
  given: "Store a new one in its secret, and run: rimrock ingress enable",
};

interface Parts {
  readonly state: AgentState;
  readonly endpoints: Pick<EndpointCopy, "list">;
  readonly work: { readonly path: string };
}

/**
 * Returns a function that gives the fault's text. That throws disk errors. `inherited` is the fault
 * from before the agent's restart, which stands until a check is possible.
 */
export function watchExpiry({ state, endpoints, work }: Parts, inherited?: string) {
  let storage: CaddyStorage | undefined;
  let last: { readonly atMs: number; readonly fault: string | undefined } | undefined;
  return (caddy: RunRow | undefined, nowMs: number): string | undefined => {
    if (inherited) last ??= { atMs: nowMs - EVERY_MS, fault: inherited };
    if (last && Math.abs(nowMs - last.atMs) < EVERY_MS) return last.fault;
    const task = caddy && taskInfo(state, caddy);
    const [volume] = task ? volumesOfTask(task).map((it) => volumePath(work.path, it)) : [];
    if (!volume?.ok) return last && nowMs - last.atMs < RESTART_MS ? last.fault : undefined;
    const hosts = endpoints.list()?.flatMap(({ routes = [] }) => routes.map(({ host }) => host));
    if (hosts === undefined) return last?.fault;
    if (storage?.root !== volume.value) storage = new CaddyStorage(volume.value);
    const script = task?.command?.value ?? "";
    last = { atMs: nowMs, fault: expiryFault(storage, { script, hosts, nowMs }) };
    return last.fault;
  };
}

/** The storage also has certificates that Caddy no longer serves, and rightly does not renew. */
export function expiryFault(
  storage: CaddyStorage,
  { script, hosts, nowMs }: { script: string; hosts: readonly string[]; nowMs: number },
): string | undefined {
  const latest = new Map<string, Validity & { readonly advice: string }>();
  const take = (name: string, { issuedMs, expiresMs }: Validity, advice: string): void => {
    if (expiresMs > (latest.get(name)?.expiresMs ?? 0))
      latest.set(name, { issuedMs, expiresMs, advice });
  };
  for (const [name, it] of storage.list()) take(name.split("/")[1] ?? "", it, ADVICE.ordered);
  for (const it of storage.given((file) => script.includes(file)))
    for (const name of it.names) take(name, it, ADVICE.given);
  const due = [...new Set(hosts)].flatMap((host) => {
    const covering = [host, wildcardOf(host)].flatMap((name) => latest.get(name) ?? []);
    const [best] = covering.sort((a, b) => b.expiresMs - a.expiresMs);
    if (best === undefined) return [];
    const warningMs = Math.min(WARNING_MAX_MS, WARNING_SHARE * (best.expiresMs - best.issuedMs));
    return best.expiresMs - nowMs < warningMs ? { host, ...best } : [];
  });
  const [first, ...others] = due.sort((a, b) => a.expiresMs - b.expiresMs);
  if (first === undefined) return undefined;
  const verb = first.expiresMs > nowMs ? "expires" : "expired";
  const time = new Date(first.expiresMs).toISOString().replace(".000", "");
  const more = others.length > 0 ? ` (and ${others.length} more soon)` : "";
  return `The one for ${first.host} ${verb} at ${time}${more}. ${first.advice}`;
}
