/** Who may upload the output of tasks under an agent's id. */

import type { Identity } from "../../api/identity.ts";
import { checkIdentifier } from "../../protocol/identifiers.ts";
import type * as link from "../../protocol/link/messages.ts";
import { credentialOf } from "../facts/credential.ts";
import type { MasterState } from "../state/state.ts";

const PARTING_MS = 120_000;

/** A key counts without a session, because its machine may just have been taken down. */
export function speaksForAgent(
  state: MasterState,
  { proof }: Identity,
  { agent_id, session_id }: link.OutputRequest,
): boolean {
  if (proof !== undefined) return credentialOf(state, proof)?.machine?.agentId === agent_id.value;
  // With a slash, a caller could pose as a key.
  if (checkIdentifier(session_id) !== undefined) return false;
  return state.tables.agent.get(agent_id.value)?.sessionId === session_id;
}

/** An agent that is marked gone loses its key just when its last tasks end. */
export function isParting(
  { tables }: MasterState,
  { proof }: Identity,
  { agent_id }: link.OutputRequest,
  nowMs: number,
): boolean {
  const gone = tables.goneAgent.get(agent_id.value);
  return gone !== undefined && gone.keyId === proof?.id && nowMs - gone.goneMs < PARTING_MS;
}
