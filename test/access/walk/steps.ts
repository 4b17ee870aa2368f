/** Pairs every row of the tables with its request, and throws for a row that has none. */
import { agentCalls } from "../../../worker/api/agent-calls.ts";
import type { EndpointEntry } from "../../../worker/api/call.ts";
import { masterCalls, rimrockCalls, schedulerCalls } from "../../../worker/api/master-calls.ts";
import {
  BUILT_IN_CHANGE,
  type Endpoint,
  masterEndpoints,
} from "../../../worker/api/master-endpoints.ts";
import { realmOf } from "../../../worker/api/realms.ts";
import { assert, defined } from "../../../worker/std/assert.ts";
import type { Lab } from "./lab.ts";
import {
  type Asked,
  agentParts,
  endpointRequests,
  masterParts,
  schedulerParts,
} from "./requests.ts";

export interface Step extends EndpointEntry {
  readonly name: string;
  readonly asked: Asked;
  readonly isPublic?: boolean;
  readonly isBuiltIn?: boolean;
}

/** The agent's API comes last: the lab's agent must not poll before the link has been walked. */
export function stepsOf(lab: Lab): readonly Step[] {
  const scheduler = apiSteps("scheduler", schedulerCalls, schedulerParts(lab), (type, part) => ({
    ...lab.schedulerCall(type, part),
    ...(type === "SUBSCRIBE" && { headers: {} }),
    path: "/api/v1/scheduler",
  }));
  const callTo = (path: string) => (type: string, part?: object) => ({
    path,
    body: { type, [type.toLowerCase()]: part },
    ...(type === "ATTACH_CONTAINER_INPUT" && { headers: RECORDS }),
  });
  const endpoints = endpointSteps(lab);
  const isRelayed = ({ name }: Step): boolean => name.includes(":agent");
  return [
    ...endpoints.filter((step) => !isRelayed(step)),
    ...apiSteps("operator", masterCalls, masterParts(lab), callTo("/api/v1")),
    ...scheduler,
    ...endpoints.filter(isRelayed).map((step) => ({ ...step, name: `agent ${step.name}` })),
    ...apiSteps(
      "agent",
      agentCalls,
      agentParts,
      callTo(`/agent/${lab.session.agent_id.value}/api/v1`),
    ),
  ];
}

const RECORDS = {
  "Content-Type": "application/recordio",
  "Message-Content-Type": "application/json",
};

function apiSteps(
  api: string,
  table: Readonly<Record<string, EndpointEntry & { readonly needs?: string }>>,
  parts: Readonly<Record<string, object>>,
  ask: (type: string, part?: object) => Asked,
): readonly Step[] {
  return Object.entries(table).map(([type, { kind, permission, needs }]) => {
    const name = `${api} ${type}`;
    const part = needs === undefined ? undefined : defined(parts[needs], `${name} has a request`);
    return { name, kind, permission, asked: ask(type, part) };
  });
}

function endpointSteps(lab: Lab): readonly Step[] {
  const requests = endpointRequests(lab);
  const rows = { ...masterCalls, ...rimrockCalls };
  const unwalked = new Set(Object.keys(rimrockCalls).filter((type) => type !== "UNKNOWN"));
  const steps = Object.entries<Endpoint>(masterEndpoints).flatMap(([key, endpoint]) => {
    if ("api" in endpoint) return [];
    const path = key
      .replace("/*", "")
      .replace(":relay", "relay-1")
      .replace(/:id|:name/, "1");
    const all = defined(requests[path], `${path} has a request`);
    const methods = "methods" in endpoint ? Object.values(endpoint.methods) : [];
    const calls = "calls" in endpoint ? endpoint.calls : methods;
    assert("kind" in endpoint || all.length === calls.length, `${path} has a request per call`);
    return all.map((asked, at) => {
      const call = calls[at] ?? "UNKNOWN";
      unwalked.delete(call);
      const row = "kind" in endpoint ? endpoint : rows[call];
      const { kind, permission } =
        "builtIn" in endpoint && asked.body && row.kind !== "CHANGE" ? BUILT_IN_CHANGE : row;
      const name = `${asked.method ?? (asked.body ? "POST" : "GET")} ${path}`;
      const isPublic = realmOf(key) === "PUBLIC";
      return {
        name,
        kind,
        permission,
        isPublic,
        isBuiltIn: "builtIn" in endpoint || path.startsWith("/runs/"),
        asked: { ...asked, path: path.replace(":agent", lab.session.agent_id.value) + asked.path },
      };
    });
  });
  assert(unwalked.size === 0, `an endpoint serves ${[...unwalked]}`);
  return steps;
}
