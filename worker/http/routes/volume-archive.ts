/**
 * `/volumes/archive`: streams a volume's data between the caller and its agent. The services
 * framework knows whose volume it is, so it authorizes each request; the data does not pass it.
 */

import { entranceErrors } from "../../api/access-errors.ts";
import { volumeErrors } from "../../api/agent-errors.ts";
import { relayErrors } from "../../api/edge-errors.ts";
import { BUILT_IN_CHANGE } from "../../api/master-endpoints.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { anyText, truth, wholeNumber } from "../../api/parameters.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import type { Volume, VolumeUse } from "../../protocol/services/volumes.ts";
import type { EdgeAnswer, EdgeContext } from "../context.ts";
import { type Handlers, readQuery } from "../handler.ts";
import { isCrossSite } from "../shown.ts";
import { targetOf } from "../target.ts";

const offset = wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER });

export const volumeArchiveRoutes = {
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
} satisfies Partial<Handlers>;

interface Transfer {
  readonly id: string | undefined;
  readonly use: VolumeUse;
  readonly part?: Pick<link.VolumeUpload, "key" | "offset" | "more">;
  readonly body?: ReadableStream<Uint8Array>;
}

async function transfer(
  context: EdgeContext,
  { id = "", use, part, body }: Transfer,
): Promise<EdgeAnswer> {
  const { cluster, principal } = context.var;
  const type = part ? (part.more ? "UPLOAD_VOLUME_PART" : "UPLOAD_VOLUME") : "DOWNLOAD_VOLUME";
  const caller = await cluster.master.admit(principal, type, BUILT_IN_CHANGE.permission);
  if (!caller.ok) return refusedCall(caller.error);
  const { url } = context.req;
  const checked = await cluster.framework("services").request({
    type: "VISIT",
    caller: caller.value,
    clusterUrl: new URL(url).origin + targetOf(url).prefix,
    method: "GET",
    path: `/volumes/volume?${new URLSearchParams({ id, use })}`,
    headers: {},
  });
  if (checked.status === 403) await cluster.master.agentRefused(principal, type);
  if (!checked.ok) return checked;
  const volume: Volume = JSON.parse(await checked.text());
  // The framework has it from the master.
  const agentId = volume.agent_id as AgentId;
  const found = await cluster.master.relayOf(agentId, principal, type);
  if (found === undefined) return relayErrors.AGENT_NOT_FOUND(agentId);
  if (typeof found !== "string" && "refused" in found) return refusedCall(found.refused);
  const relayId = typeof found === "string" ? found : found.relayId;
  // A set-user-id file would give a tenant's task the rights of any user of the machine.
  const keeps_set_id = caller.value.kind !== "framework";
  const call = {
    // An older agent sees only this, and answers 501.
    call: { type: "UNKNOWN" },
    volume: {
      role: volume.role,
      persistence_id: volume.id,
      is_live: use === "download-live",
      // A shared volume may outgrow its reservation, and its backup must still be restorable.
      upload: part && {
        ...part,
        size_mb: volume.shared_by ? Number.MAX_SAFE_INTEGER : volume.size_mb,
        keeps_set_id,
      },
    },
    request_id: principal.requestId,
    ...(principal.proof && { proof: principal.proof }),
  } as const;
  const answer = await cluster.relay(relayId).call(relayId, agentId, call, body);
  if (!(answer instanceof Response)) return relayErrors[answer](agentId);
  if (answer.status !== 501) {
    // A client with single sign-on calls this agent to keep a long download open.
    const named = new Response(answer.body, answer);
    named.headers.set("Rimrock-Agent", agentId);
    return named;
  }
  await answer.body?.cancel();
  return volumeErrors.VOLUME_CALL_UNKNOWN({ id: agentId, hostname: volume.hostname ?? "" });
}
