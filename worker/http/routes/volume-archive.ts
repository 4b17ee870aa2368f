/**
 * `/volumes/archive`: streams a volume's data between the caller and its agent. The services
 * framework knows whose volume it is, so it authorizes each request; the data does not pass it.
 * `/volumes/usage` and `/volumes/link` take the same way.
 */

import { entranceErrors } from "../../api/access-errors.ts";
import { volumeErrors } from "../../api/agent-errors.ts";
import { relayErrors } from "../../api/edge-errors.ts";
import { BUILT_IN_CHANGE, masterEndpoints } from "../../api/master-endpoints.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { anyText, truth, wholeNumber } from "../../api/parameters.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import type { VolumeLink } from "../../protocol/services/volume-rename.ts";
import type { Volume, VolumeUse } from "../../protocol/services/volumes.ts";
import { defined } from "../../std/assert.ts";
import type { EdgeAnswer, EdgeContext } from "../context.ts";
import { type Handlers, readQuery } from "../handler.ts";
import { isCrossSite } from "../shown.ts";
import { targetOf } from "../target.ts";

const offset = wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER });

export const volumeArchiveRoutes = {
  "GET /volumes/usage": (context) => {
    const query = readQuery(context, { id: anyText });
    return query.ok ? transfer(context, { id: query.value.id }) : query.error;
  },
  "GET /volumes/archive": (context) => {
    const query = readQuery(context, { id: anyText, live: truth });
    if (!query.ok) return query.error;
    const { id, live } = query.value;
    return transfer(context, { id, use: live ? "download-live" : "download" });
  },
  "PUT /volumes/archive": (context) => {
    const { headers, url, body } = context.req.raw;
    if (context.var.principal.proof === undefined && isCrossSite(headers, url))
      return entranceErrors.CROSS_SITE_CHANGE();
    const query = readQuery(context, { id: anyText, upload: anyText, offset, more: truth });
    if (!query.ok) return query.error;
    const { id, upload: key = "", offset: from = 0, more } = query.value;
    const part = { key: key.slice(0, 128), offset: from, more };
    return transfer(context, { id, use: "upload", part, body: body ?? new Blob([]).stream() });
  },
  "POST /volumes/link": (context) => {
    const { headers, url } = context.req.raw;
    if (context.var.principal.proof === undefined && isCrossSite(headers, url))
      return entranceErrors.CROSS_SITE_CHANGE();
    const folders = { from_folder: anyText, to_folder: anyText };
    const query = readQuery(context, {
      id: anyText,
      from: anyText,
      base: anyText,
      probe: truth,
      ...folders,
    });
    if (!query.ok) return query.error;
    const { id, ...link } = query.value;
    // A folder may be removed while tasks use the others. The agent checks all other cases.
    return transfer(context, { id, use: "download-live", link });
  },
} satisfies Partial<Handlers>;

interface Transfer {
  readonly id: string | undefined;
  /** Without it, the volume is only measured, which its viewers may do. */
  readonly use?: VolumeUse;
  readonly part?: Pick<link.VolumeUpload, "key" | "offset" | "more">;
  readonly link?: Omit<VolumeLink, "id">;
  readonly body?: ReadableStream<Uint8Array>;
}

async function transfer(context: EdgeContext, asked: Transfer): Promise<EdgeAnswer> {
  const { id = "", use, part, link, body } = asked;
  const { cluster, principal } = context.var;
  const reading = use ? "DOWNLOAD_VOLUME" : "GET_CONTAINERS";
  const type = part || link ? (part?.more ? "UPLOAD_VOLUME_PART" : "UPLOAD_VOLUME") : reading;
  const { permission } = use ? BUILT_IN_CHANGE : masterEndpoints["/volumes/usage"];
  const caller = await cluster.master.admit(principal, type, permission);
  if (!caller.ok) return refusedCall(caller.error);
  const { url } = context.req;
  const volumes = new Map<string | undefined, Volume>();
  for (const each of [id, link?.from, link?.base].flatMap((it) => it ?? [])) {
    const checked = await cluster.framework("services").request({
      type: "VISIT",
      caller: caller.value,
      clusterUrl: new URL(url).origin + targetOf(url).prefix,
      method: "GET",
      path: `/volumes/volume?${new URLSearchParams({ id: each, ...(use && { use }) })}`,
      headers: {},
    });
    if (checked.status === 403) await cluster.master.agentRefused(principal, type);
    if (!checked.ok) return checked;
    volumes.set(each, JSON.parse(await checked.text()));
  }
  const volume = defined(volumes.get(id), "it was just found");
  // The framework has it from the master.
  const agentId = volume.agent_id as AgentId;
  const found = await cluster.master.relayOf(agentId, principal, type);
  if (found === undefined) return relayErrors.AGENT_NOT_FOUND(agentId);
  if (typeof found !== "string" && "refused" in found) return refusedCall(found.refused);
  const relayId = typeof found === "string" ? found : found.relayId;
  const call = {
    // An older agent sees only this, and answers 501.
    call: { type: "UNKNOWN" },
    volume: link
      ? linkCall(volume, link, volumes)
      : volumeCall(volume, asked, { isTenant: caller.value.kind === "framework" }),
    request_id: principal.requestId,
    ...(principal.proof && { proof: principal.proof }),
  } as const;
  const answer = await cluster.relay(relayId).call(relayId, agentId, call, body);
  if (!(answer instanceof Response)) return relayErrors[answer](agentId);
  const agent = { id: agentId, hostname: volume.hostname ?? "" };
  if (link && answer.status === 404) {
    await answer.body?.cancel();
    return volumeErrors.LINK_UNKNOWN(agent);
  }
  if (answer.status !== 501) {
    // A client with single sign-on calls this agent to keep a long download open.
    const named = new Response(answer.body, answer);
    named.headers.set("Rimrock-Agent", agentId);
    return named;
  }
  await answer.body?.cancel();
  return volumeErrors.VOLUME_CALL_UNKNOWN(agent);
}

function linkCall(
  { role, id }: Volume,
  { from, base, probe, from_folder = "", to_folder = "" }: Omit<VolumeLink, "id">,
  volumes: ReadonlyMap<string | undefined, Volume>,
): link.VolumeCall {
  const [source, based] = [volumes.get(from), volumes.get(base)];
  const others = {
    ...(source && { from_role: source.role, from_id: source.id }),
    ...(probe && { is_probe: true }),
    ...(based && { base_id: based.id }),
  };
  // An agent that cannot link finds no volume, and answers 404, which one that can never does.
  return { role, persistence_id: "", link: { id, from_folder, to_folder, ...others } };
}

function volumeCall(
  { role, id, shared_by, size_mb }: Volume,
  { use, part }: Transfer,
  { isTenant }: { isTenant: boolean },
): link.VolumeCall {
  // An agent that cannot measure finds no volume, instead of sending its archive.
  if (use === undefined) return { role, persistence_id: "", measured_id: id };
  const upload = part && {
    ...part,
    // A shared volume may outgrow its reservation, and an operator must be able to restore it.
    size_mb: shared_by && !isTenant ? Number.MAX_SAFE_INTEGER : size_mb,
    // A set-user-id file would give a tenant's task the rights of any user of the machine.
    keeps_set_id: !isTenant,
  };
  return { role, persistence_id: id, is_live: use === "download-live", ...(upload && { upload }) };
}
