/** The routes that agents call, mostly to join the private network. They are part of their link. */

import * as v from "valibot";
import { type Author, isTenant } from "../../../api/identity.ts";
import {
  ADMIT_PATH,
  type Admission,
  apartText,
  PROBE_STATES,
  REPORT_PATH,
  SUCCESSOR_PATH,
} from "../../../protocol/link/peers.ts";
import {
  FAULT_PATH_MAX,
  REPORTED_SERVICES_MAX,
  REQUEST_FAULTS,
  TALLY_LENGTH,
  TRAFFIC_PATH,
} from "../../../protocol/link/traffic.ts";
import { isOnPrivateNetwork, MEMBER_NAME, projectOf } from "../../../protocol/tasks/networks.ts";
import { SEGMENT_NAME, SEGMENTS_MAX } from "../../../protocol/tasks/segments.ts";
import { mayChange } from "../../core/rights.ts";
import { bodyOf, type Paths, refuse } from "../../route.ts";
import { awaitsSuccessor } from "../core/facts/offline-mode.ts";
import { agentsOf, obstacleOf } from "../core/facts/reach.ts";
import { ownedOf, rowsOf } from "../core/selectors.ts";
import { accepted, type ServicesVisit } from "./asking.ts";

// Other agents pass these values to programs that run as root.
const BYTE = "(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
const address = (end: string) => v.pipe(v.string(), v.regex(RegExp(`^(?:${BYTE}\\.){3}${end}$`)));
const text = v.pipe(v.string(), v.regex(/^\P{Cc}{0,1000}$/u));
const optional = v.optional(text);
const name = v.optional(v.pipe(text, v.regex(MEMBER_NAME)));
const subnets = v.pipe(v.array(address("0/24")), v.maxLength(32_768));
const segmentName = v.pipe(text, v.regex(SEGMENT_NAME));
const member = {
  ...{ ip: address(BYTE), project: text, launch: text, tenant: optional },
  segments: v.optional(v.pipe(v.array(segmentName), v.maxLength(SEGMENTS_MAX))),
  host: v.optional(segmentName),
};
const reportSchema = v.object({
  hostname: text,
  machine: text,
  range: address("0/(?:[89]|1\\d|20)"),
  subnet: v.optional(address("0/24")),
  publicKey: v.optional(v.pipe(text, v.regex(/^[A-Za-z\d+/]{42}[AEIMQUYcgkosw048]=$/))),
  endpoint: v.pipe(
    address(`${BYTE}:[1-9]\\d*`),
    v.check((it) => Number(it.split(":")[1]) < 65_536),
  ),
  problem: optional,
  isRouter: v.boolean(),
  heard: subnets,
  silent: subnets,
  links: v.optional(
    v.pipe(v.record(address("0/24"), v.picklist(PROBE_STATES)), v.maxEntries(32_768)),
  ),
  doubtedBy: v.optional(subnets),
  members: v.pipe(v.array(v.object({ ...member, service: optional, name })), v.maxLength(256)),
});
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const byService = <T>(value: v.GenericSchema<unknown, T>) =>
  v.pipe(v.record(text, value), v.maxEntries(REPORTED_SERVICES_MAX));
const extentSchema = v.variant("type", [
  v.object({ type: v.literal("PART"), instanceId: optional }),
  v.object({
    type: v.literal("URL"),
    path: v.pipe(v.string(), v.maxLength(FAULT_PATH_MAX), v.regex(/^[!-~]*$/)),
  }),
]);
const trafficSchema = v.object({
  hostname: text,
  faults: v.optional(byService(v.picklist(REQUEST_FAULTS))),
  extents: v.optional(byService(extentSchema)),
  batch: v.optional(
    v.object({
      id: v.pipe(text, v.maxLength(36)),
      ageMs: count,
      tallies: byService(v.pipe(v.array(count), v.length(TALLY_LENGTH))),
    }),
  ),
});
const admissionSchema = v.object({
  group: text,
  role: text,
  service: optional,
  author: v.optional(v.string()),
});

export const peerPaths: Paths<ServicesVisit> = {
  [REPORT_PATH]: {
    POST: async (asking) => {
      const [visit, body] = [asking.env, await bodyOf(asking)];
      const agentId = callingAgent(visit, body);
      const keyId = visit.caller.kind === "agent" ? visit.caller.proof?.id : undefined;
      const report = { ...parsed(reportSchema, body), keyId };
      accepted(visit.command({ type: "REPORT_PEER", agentId, report }));
      return new Response(visit.state().peers.get(agentId)?.subnet);
    },
  },
  [TRAFFIC_PATH]: {
    POST: async (asking) => {
      const [visit, body] = [asking.env, await bodyOf(asking)];
      const [agentId, report] = [callingAgent(visit, body), parsed(trafficSchema, body)];
      accepted(visit.command({ type: "REPORT_TRAFFIC", agentId, report }));
      return new Response();
    },
  },
  [ADMIT_PATH]: {
    POST: async (asking) => new Response(admit(asking.env, await bodyOf(asking))),
  },
  [SUCCESSOR_PATH]: {
    POST: async (asking) => {
      const { taskId } = parsed(v.object({ taskId: text }), await bodyOf(asking));
      return new Response(awaitsSuccessor(asking.env.state(), taskId) ? "pending" : "not pending");
    },
  },
};

function callingAgent({ caller }: ServicesVisit, body: unknown): string {
  if (caller.agentId === "*") return parsed(v.object({ agentId: text }), body).agentId;
  return (
    caller.agentId ?? refuse(403, "the agent is not registered with a key; restart it with --join")
  );
}

function parsed<T>(schema: v.GenericSchema<unknown, T>, body: unknown): T {
  const result = v.safeParse(schema, body);
  if (result.success) return result.output;
  return refuse(400, `the agent sent an invalid ${v.getDotPath(result.issues[0]) ?? "request"}`);
}

/** Decided at each launch, because a group may change hands after a job was saved. */
function admit(visit: ServicesVisit, body: unknown): string {
  const [state, agentId] = [visit.state(), callingAgent(visit, body)];
  const { group, role, service, author }: Admission = parsed(admissionSchema, body);
  const all = rowsOf(state.services, state.index.servicesOfGroup.get(group)).filter((it) =>
    isOnPrivateNetwork(it.spec),
  );
  const guest: Author | undefined = author && JSON.parse(author);
  // A tenant must not attract an operator's job by adding a project to the group.
  const own = all.filter((it) => !guest || !isTenant(it.author) || it.owner === guest.value);
  const roles = (own.length > 0 ? own : all).map(({ spec }) => spec.role);
  const services = all.filter(({ spec }) =>
    roles.includes(role) ? spec.role === role : roles.includes(spec.role),
  );
  const caller = guest && { ...guest, acls: visit.caller.acls };
  const spec = (services.find(({ id }) => id === service) ?? services[0])?.spec;
  if (!spec || (caller && !services.every((it) => mayChange(caller, ownedOf(it)))))
    refuse(403, `the project ${group} has no services on it, or you may not change them`);
  if (services.some((it) => it.spec.role !== spec.role))
    refuse(409, `the services of ${group} have several teams; use the team of those to reach`);
  const obstacle = !guest && obstacleOf(state, spec)(agentId);
  if (obstacle) refuse(409, `the agent is ${obstacle}`);
  // Jobs and runs are placed without regard to the project, and move on after this refusal.
  for (const id of guest ? agentsOf(state, spec).all : []) {
    const [own, other] = [state.peers.get(agentId), state.peers.get(id)];
    const why = own && other && !other.isLost && apartText(own, other, state.peers.rows());
    if (why) refuse(409, `${why}; fix that, or constrain the task to ${other.hostname}`);
  }
  return projectOf(spec);
}
