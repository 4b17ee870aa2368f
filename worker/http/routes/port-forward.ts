/**
 * `/agent/<agent_id>/port-forward`: relays the three requests of a port forward. The agent keeps
 * its state, and checks the caller's right to the task at each request.
 */

import { entranceErrors } from "../../api/access-errors.ts";
import { forwardErrors } from "../../api/agent-errors.ts";
import { anyText, type ParameterValues, wholeNumber } from "../../api/parameters.ts";
import type * as link from "../../protocol/link/messages.ts";
import type { EdgeAnswer, EdgeContext } from "../context.ts";
import { type Handlers, readQuery, withBody } from "../handler.ts";
import { isCrossSite } from "../shown.ts";
import { relayed } from "./agent-api.ts";

const QUERY = {
  id: anyText,
  framework: anyText,
  task: anyText,
  received: wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER }),
};
const PORTS_PER_FORWARD = 32;
/** Longer than any ID, name of a port, or ID of a forward. */
const TEXT_LENGTH = 1_024;

export const portForwardRoutes = {
  "POST /agent/:agent/port-forward": withBody(async (context, start) => {
    const { framework_id, task_id, ports = [] } = start;
    if (ports.length > PORTS_PER_FORWARD)
      return forwardErrors.FORWARD_INVALID(`it names more than ${PORTS_PER_FORWARD} ports`);
    if ([framework_id, task_id, ...ports].some(({ length }) => length > TEXT_LENGTH))
      return forwardErrors.FORWARD_INVALID(
        `an ID or port is longer than ${TEXT_LENGTH} characters`,
      );
    return await relay(context, { start });
  }),
  "POST /agent/:agent/port-forward/receive": (context) => {
    const query = readQuery(context, QUERY);
    return query.ok ? relay(context, { receive: position(query.value) }) : query.error;
  },
  "POST /agent/:agent/port-forward/send": (context) => {
    const query = readQuery(context, QUERY);
    const body = context.req.raw.body ?? new Blob([]).stream();
    return query.ok ? relay(context, { send: position(query.value) }, body) : query.error;
  },
} satisfies Partial<Handlers>;

function position(query: ParameterValues<typeof QUERY>): link.PortForwardPosition {
  const { id, framework, task, received = 0 } = query;
  const text = (value = ""): string => value.slice(0, TEXT_LENGTH);
  return { id: text(id), framework_id: text(framework), task_id: text(task), received };
}

/** An older agent sees only the UNKNOWN call, and answers 501. */
async function relay(
  context: EdgeContext,
  port_forward: link.PortForwardCall,
  body?: ReadableStream<Uint8Array>,
): Promise<EdgeAnswer> {
  const { headers, url } = context.req.raw;
  if (context.var.principal.proof === undefined && isCrossSite(headers, url))
    return entranceErrors.CROSS_SITE_CHANGE();
  const answer = await relayed(context, { call: { type: "UNKNOWN" }, port_forward }, body);
  if (!(answer instanceof Response) || answer.status !== 501) return answer;
  await answer.body?.cancel();
  return forwardErrors.FORWARD_UNSUPPORTED(context.req.param("agent") ?? "");
}
