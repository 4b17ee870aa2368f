/**
 * Endpoints that stand for calls: Mesos' older ones, and Rimrock's. The endpoint table says which
 * method is which call; this file reads the call's required field from the request and renders the
 * answer. As in Mesos, the Content-Type of these requests is ignored.
 */

import { type Answer, answerOf, messageAnswer } from "../../api/answer.ts";
import type { CallEntry, PartOf } from "../../api/call.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import { masterCalls, rimrockCalls } from "../../api/master-calls.ts";
import type { EndpointCall } from "../../api/master-endpoints.ts";
import {
  type Checked,
  checkCallback,
  decoded,
  decodePath,
  documentAnswer,
} from "../../api/request.ts";
import { fieldMissing, requestErrors } from "../../api/request-errors.ts";
import type { MessageName, Messages } from "../../protocol/descriptors.ts";
import { REQUEST_JSON } from "../../protocol/limits.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import type * as master from "../../protocol/v1/master.ts";
import { decodeJsonValue, encodeJson } from "../../protocol/wire/json.ts";
import { parseJson } from "../../protocol/wire/json-text.ts";
import { nearest } from "../../std/nearest.ts";
import { err, ok } from "../../std/result.ts";
import { type EdgeContext, type Route, readJson, readText } from "../context.ts";
import { whatIfInWords, whyInWords } from "../why-sentences.ts";
import { change, changeRimrock, readRimrock, readShort } from "./master-api.ts";

type RimrockType = EndpointCall & rimrock.CallType;
type MesosChange = Exclude<EndpointCall, RimrockType | keyof typeof documents>;
type Reader<Part> = (context: EdgeContext) => Checked<Part> | Promise<Checked<Part>>;

export function callRoute(methods: Readonly<Record<string, EndpointCall>>): Route {
  const calls = new Map(Object.entries(methods));
  const allowed = [...calls.keys()].join(", ");
  // Mesos' endpoints refuse HEAD.
  if (methods.GET !== undefined && isKeyOf(rimrockParts, methods.GET))
    calls.set("HEAD", methods.GET);
  return async (context) => {
    const type = calls.get(context.req.method);
    if (type === undefined) return requestErrors.METHOD_NOT_ALLOWED(context.req.method, allowed);
    if (isKeyOf(rimrockParts, type)) return serveRimrock(context, type);
    if (isKeyOf(documents, type)) {
      const query = context.req.query();
      const refused = checkCallback(query);
      const read = refused ? err(refused) : await readShort(context, { type });
      return read.ok ? documentAnswer(documents[type](read.value), query) : read.error;
    }
    const part = await mesosParts[type](context);
    return part.ok ? change(context, { type, [masterCalls[type].needs]: part.value }) : part.error;
  };
}

function isKeyOf<Table extends object>(table: Table, key: PropertyKey): key is keyof Table {
  return Object.hasOwn(table, key);
}

/** The part of each read's response that its endpoint returns. */
const documents = {
  GET_QUOTA: ({ get_quota }) => encodeJson("mesos.v1.quota.QuotaStatus", get_quota?.status ?? {}),
  GET_WEIGHTS: ({ get_weights }) => {
    const infos = get_weights?.weight_infos ?? [];
    return `[${infos.map((info) => encodeJson("mesos.v1.WeightInfo", info)).join(",")}]`;
  },
  GET_MAINTENANCE_SCHEDULE: ({ get_maintenance_schedule }) =>
    encodeJson("mesos.v1.maintenance.Schedule", get_maintenance_schedule?.schedule ?? {}),
  GET_MAINTENANCE_STATUS: ({ get_maintenance_status }) =>
    encodeJson("mesos.v1.maintenance.ClusterStatus", get_maintenance_status?.status ?? {}),
} satisfies Record<string, (response: master.Response) => string>;

const mesosParts: { [T in MesosChange]: Reader<PartOf<master.Call, (typeof masterCalls)[T]>> } = {
  SET_QUOTA: chain(json("mesos.v1.quota.QuotaRequest"), (quota_request) => ok({ quota_request })),
  REMOVE_QUOTA: ({ req }) => {
    const encoded = req.path.slice("/quota/".length);
    if (encoded === "") return err(fieldMissing("master", "role"));
    // Role names need no encoding, but some clients encode them anyway.
    return ok({ role: decodePath(encoded) ?? encoded });
  },
  UPDATE_WEIGHTS: jsonList("mesos.v1.master.Call.UpdateWeights", "weight_infos"),
  UPDATE_MAINTENANCE_SCHEDULE: chain(json("mesos.v1.maintenance.Schedule"), (schedule) =>
    ok({ schedule }),
  ),
  START_MAINTENANCE: jsonList("mesos.v1.master.Call.StartMaintenance", "machines"),
  STOP_MAINTENANCE: jsonList("mesos.v1.master.Call.StopMaintenance", "machines"),
  RESERVE_RESOURCES: resourceForm("mesos.v1.master.Call.ReserveResources", "resources"),
  UNRESERVE_RESOURCES: resourceForm("mesos.v1.master.Call.UnreserveResources", "resources"),
  CREATE_VOLUMES: resourceForm("mesos.v1.master.Call.CreateVolumes", "volumes"),
  DESTROY_VOLUMES: resourceForm("mesos.v1.master.Call.DestroyVolumes", "volumes"),
  TEARDOWN: chain(form(["frameworkId"]), ([value = ""]) => ok({ framework_id: { value } })),
};

type RimrockPart<T extends RimrockType> = PartOf<Partial<rimrock.Call>, (typeof rimrockCalls)[T]>;

const WHOLE_NUMBER = /^\d{1,9}$/;

const whyParameters: Reader<rimrock.Why> = chain(
  parameters(["framework", "role", "agent", "resources", "named"]),
  ({ named: text, ...question }) => {
    if (text === undefined) return ok(question);
    if (WHOLE_NUMBER.test(text)) return ok({ ...question, named: Number(text) });
    return err(requestErrors.PARAMETER_INVALID("named", { text, wanted: "a number" }));
  },
);

const rimrockParts: { [T in RimrockType]: Reader<RimrockPart<T>> } = {
  WHY: (context) =>
    context.req.method === "POST" ? json("rimrock.operator.Why")(context) : whyParameters(context),
  WHAT_IF: json("rimrock.operator.WhatIf"),
  GET_POLICY: parameters<never>([]),
  SET_POLICY: json("rimrock.operator.SetPolicy"),
  GET_PRIORITIES: parameters<never>([]),
  SET_PRIORITIES: json("rimrock.operator.Priorities"),
  GET_UNAVAILABLE_AGENTS: parameters<never>([]),
  GET_TASK_COMMAND: chain(parameters(["framework", "task"]), ({ framework = "", task = "" }) =>
    ok({ framework_id: framework, task_id: task }),
  ),
  KILL_TASK: json("rimrock.operator.KillTask"),
  GET_AUDIT: chain(parameters(["limit", "before"]), (given) => {
    for (const [name, text] of Object.entries(given)) {
      if (WHOLE_NUMBER.test(text)) continue;
      return err(requestErrors.PARAMETER_INVALID(name, { text, wanted: "a number" }));
    }
    return ok({
      ...(given.limit !== undefined && { limit: Number(given.limit) }),
      ...(given.before !== undefined && { before: BigInt(given.before) }),
    });
  }),
};

async function serveRimrock(context: EdgeContext, type: RimrockType): Promise<Answer> {
  const part = await rimrockParts[type](context);
  if (!part.ok) return part.error;
  const { kind, needs }: CallEntry<rimrock.Call> = rimrockCalls[type];
  const call = needs === undefined ? { type } : { type, [needs]: part.value };
  if (kind === "CHANGE") return changeRimrock(context, call);
  const asked = await readRimrock(context, call);
  if (!asked.ok) return asked.error;
  const { why, what_if, policy, priorities, audit, task_command } = asked.value;
  const agents = asked.value.unavailable_agents;
  if (why) return messageAnswer("rimrock.operator.WhyAnswer", whyInWords(why));
  if (what_if) return messageAnswer("rimrock.operator.WhatIfAnswer", whatIfInWords(what_if));
  if (policy) return messageAnswer("rimrock.operator.Policy", policy);
  if (priorities) return messageAnswer("rimrock.operator.Priorities", priorities);
  if (audit) return messageAnswer("rimrock.operator.Audit", audit);
  if (agents) return messageAnswer("rimrock.operator.UnavailableAgents", agents);
  if (task_command) return messageAnswer("rimrock.operator.TaskCommand", task_command);
  return answerOf("application/json", "{}");
}

function chain<A, B>(read: Reader<A>, next: (value: A) => Checked<B>): Reader<B> {
  return async (context) => {
    const first = await read(context);
    return first.ok ? next(first.value) : first;
  };
}

function json<N extends MessageName>(name: N): Reader<Messages[N]> {
  return (context) => readJson(context, name);
}

/** The body is the JSON list in one field of the message. */
function jsonList<N extends MessageName>(name: N, field: keyof Messages[N]): Reader<Messages[N]> {
  return chain(readText, (text) => decodeAround(name, text, (list) => ({ [field]: list })));
}

/** The form has `slaveId`, and a JSON list in `field`. */
function resourceForm<N extends MessageName>(name: N, field: keyof Messages[N] & string) {
  return chain(form(["slaveId", field]), ([value, text = ""]) =>
    decodeAround(name, text, (list) => ({ agent_id: { value }, [field]: list })),
  );
}

/** Decodes the message that `wrap` builds around the JSON value in `text`. */
function decodeAround<N extends MessageName>(
  name: N,
  text: string,
  wrap: (value: unknown) => object,
): Checked<Messages[N]> {
  const parsed = parseJson(text, REQUEST_JSON);
  return decoded(parsed.ok ? decodeJsonValue(name, wrap(parsed.value)) : parsed);
}

/** Reads the values of these form fields, all of which are required. */
function form(fields: readonly string[]): Reader<readonly string[]> {
  return chain(readText, (text) => {
    const given = new URLSearchParams(text);
    const missing = fields.find((field) => !given.has(field));
    if (missing !== undefined) return err(fieldMissing("master", missing));
    return ok(fields.map((field) => given.get(field) ?? ""));
  });
}

/** Reads these query parameters and rejects all others. An empty value counts as absent. */
function parameters<K extends string>(known: readonly K[]): Reader<{ [P in K]?: string }> {
  return ({ req }) => {
    const values: { [P in K]?: string } = {};
    for (const [name, value] of Object.entries(req.query())) {
      const parameter = known.find((one) => one === name);
      if (!parameter) return err(edgeErrors.PARAMETER_UNKNOWN(name, known, nearest(name, known)));
      if (value !== "") values[parameter] = value;
    }
    return ok(values);
  };
}
