/**
 * Rimrock's own calls that read. The shell runs them between turns; each step of one sees the state
 * as it is then. The table lives above the master because WHAT_IF steps the master.
 */

import type { Identity } from "../api/identity.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import { explainAccess, getAcls } from "./operator/rimrock/acls.ts";
import { getTokens, whoami } from "./operator/rimrock/credentials.ts";
import { getIsolation } from "./operator/rimrock/isolation.ts";
import { getPreemptible } from "./operator/rimrock/preemptible.ts";
import * as reads from "./operator/rimrock/reads.ts";
import { getSealedSecrets, getSecrets } from "./operator/rimrock/secrets.ts";
import { whatIfCall } from "./operator/rimrock/what-if/what-if.ts";
import { why } from "./operator/rimrock/why/why.ts";
import type { MasterState } from "./state/state.ts";
import { rehearse } from "./what-if.ts";

type Question = (
  state: MasterState,
  nowMs: number,
  call: rimrock.Call,
  caller: Identity,
) => reads.RimrockReading;

export const questions: Partial<Record<rimrock.CallType, Question>> = {
  WHY: why,
  WHAT_IF: (state, nowMs, call, caller) => whatIfCall(state, nowMs, call, { rehearse, caller }),
  WHOAMI: whoami,
  GET_TOKENS: getTokens,
  GET_ACLS: getAcls,
  CHECK_ACCESS: explainAccess,
  GET_ISOLATION: getIsolation,
  GET_POLICY: reads.getPolicy,
  GET_PRIORITIES: reads.getPriorities,
  GET_PREEMPTIBLE: getPreemptible,
  GET_SECRETS: getSecrets,
  GET_SEALED_SECRETS: getSealedSecrets,
  GET_AUDIT: reads.getAudit,
  GET_UNAVAILABLE_AGENTS: reads.getUnavailableAgents,
  GET_TASK_COMMAND: reads.getTaskCommand,
} satisfies Record<reads.CallsOfKind<"READ">, Question>;
