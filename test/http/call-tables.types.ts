/** A row without a permission does not compile. `npm run types` checks this file. */
import type { AgentEndpoint } from "../../worker/api/agent-calls.ts";
import type { CallEntry } from "../../worker/api/call.ts";
import type { Endpoint } from "../../worker/api/master-endpoints.ts";
import type { Permission } from "../../worker/api/permission.ts";

type Row = CallEntry<unknown> | Endpoint | AgentEndpoint;

export const accepted = (permission: Permission): Row => ({ kind: "READ", permission });
// @ts-expect-error The permission is missing.
export const refused: Row = { kind: "READ" };
