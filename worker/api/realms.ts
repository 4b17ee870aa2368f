/** The parts of the API that can be opened to callers without credentials, as in Mesos. */

import { defined } from "../std/assert.ts";
import { err, ok, type Result } from "../std/result.ts";
import { type Endpoint, type MasterPath, masterEndpoints } from "./master-endpoints.ts";

/** `access` manages credentials, secrets and clusters. It is open only if everything is. */
export const realms = ["readonly", "readwrite", "frameworks", "agents", "access"] as const;
export type Realm = (typeof realms)[number];

/** PUBLIC: no credentials and no cluster. OWN_PROOF: the route checks a proof of its own. */
export type EndpointRealm = Realm | "PUBLIC" | "OWN_PROOF";

const exceptions: { readonly [P in MasterPath]?: EndpointRealm } = {
  "/ui/*": "PUBLIC",
  "/openapi.json": "PUBLIC",
  "/health/*": "PUBLIC",
  "/redirect/*": "PUBLIC",
  "/version/*": "PUBLIC",
  "/ping": "PUBLIC",
  "/marathon/ping": "PUBLIC",
  "/chronos/ping": "PUBLIC",
  "/agent/install": "PUBLIC",
  "/agent/rimrock-agent.mjs": "PUBLIC",
  "/front-door/v1/hang-up": "OWN_PROOF",
  "/front-door/v1/unseen": "OWN_PROOF",
  "/agent-link/v1/token": "OWN_PROOF",
  "/api/v1/scheduler/*": "frameworks",
  // The same realm as the sandboxes that it comes from.
  "/task-output": "readwrite",
  "/acls/check/*": "access",
  "/acls/*": "access",
  "/secrets/*": "access",
  "/hooks/*": "access",
  // It gives out join tokens.
  "/fleets/sync": "access",
  "/tokens/*": "access",
  "/credentials/*": "access",
  "/clusters/*": "access",
  "/issuers/*": "access",
  "/export/*": "access",
  "/import/*": "access",
  "/restore/*": "access",
  "/probe": "access",
  // Like /audit.
  "/history/audit": "readwrite",
  "/maintenance/status/*": "readonly",
  "/events": "readonly",
};

/** `path` is a key of the endpoint table. */
export function realmOf(path: string): EndpointRealm {
  const named: Readonly<Record<string, EndpointRealm>> = exceptions;
  const endpoints: Readonly<Record<string, Endpoint>> = masterEndpoints;
  if (named[path] !== undefined) return named[path];
  if (path.startsWith("/session")) return "OWN_PROOF";
  if (path.startsWith("/agent-link/")) return "agents";
  const endpoint = defined(endpoints[path], `${path} is an endpoint`);
  // Definitions show commands and variables, which the readonly realm does not.
  if ("builtIn" in endpoint) return "readwrite";
  const isRead = "kind" in endpoint && (endpoint.kind === "READ" || endpoint.kind === "LONG_READ");
  return isRead ? "readonly" : "readwrite";
}

/** The value of `WWW-Authenticate`, with Mesos' name of the realm. */
export function challengeOf(realm: Realm): string {
  if (realm === "agents") return 'Bearer realm="rimrock-agents"';
  const name = {
    readonly: "readonly",
    readwrite: "readwrite",
    frameworks: "scheduler",
    access: "readwrite",
  }[realm];
  return `Basic realm="mesos-master-${name}"`;
}

export function isWhollyOpen(open: readonly Realm[]): boolean {
  return open.includes("access");
}

/** Parses the value of RIMROCK_OPEN. The error follows the variable's name. */
export function parseOpenRealms(value: string): Result<readonly Realm[], string> {
  const text = value.trim().toLowerCase();
  if (text === "yes") return ok(realms);
  if (text === "" || text === "no") return ok([]);
  const names = new Set(text.split(/\s*,\s*/));
  const known = realms.filter((realm) => realm !== "access");
  const open = known.filter((realm) => names.has(realm));
  return open.length === names.size
    ? ok(open)
    : err(`is '${text}'; set it to yes, no, or a comma-separated list of ${known.join(",")}.`);
}
