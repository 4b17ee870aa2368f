/**
 * Mesos' older endpoints, which stand for calls. The endpoint table says which method is which
 * call; this file reads the call's required field from the request and renders the answer.
 * As in Mesos, the Content-Type of these requests is ignored.
 */

import type { PartOf } from "../../api/call.ts";
import { masterCalls } from "../../api/master-calls.ts";
import { type EndpointCall, masterEndpoints } from "../../api/master-endpoints.ts";
import {
  type Checked,
  checkCallback,
  decoded,
  decodePath,
  documentAnswer,
} from "../../api/request.ts";
import { fieldMissing } from "../../api/request-errors.ts";
import type { MessageName, Messages } from "../../protocol/descriptors.ts";
import { REQUEST_JSON } from "../../protocol/limits.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import type * as master from "../../protocol/v1/master.ts";
import { decodeJsonValue, encodeJson } from "../../protocol/wire/json.ts";
import { parseJson } from "../../protocol/wire/json-text.ts";
import { err, ok } from "../../std/result.ts";
import { type EdgeContext, type Route, readJson, readText } from "../context.ts";
import type { Paths } from "../router.ts";
import { change, readShort } from "./master-api.ts";

type MesosCall = Exclude<EndpointCall, rimrock.CallType>;
type MesosChange = Exclude<MesosCall, keyof typeof documents>;
type Reader<Part> = (context: EdgeContext) => Checked<Part> | Promise<Checked<Part>>;

/** By the key of each row in the endpoint table that stands for calls of Mesos. */
export const mesosCallRoutes: Readonly<Record<string, Paths>> = Object.fromEntries(
  Object.entries(masterEndpoints).flatMap(([key, endpoint]) => {
    const calls = "methods" in endpoint ? Object.entries<EndpointCall>(endpoint.methods) : [];
    const routes = calls.flatMap(([method, type]) =>
      isKeyOf(masterCalls, type) ? [[method, callRoute(type)]] : [],
    );
    return routes.length > 0 ? [[key, { [key.slice(0, -2)]: Object.fromEntries(routes) }]] : [];
  }),
);

function callRoute(type: MesosCall): Route {
  return async (context) => {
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
