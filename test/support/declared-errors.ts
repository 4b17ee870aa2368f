/** Checks the `errors` column of the call tables: a call's row must list each refusal. */
import { expect } from "vitest";
import type { EndpointEntry } from "../../worker/api/call.ts";
import { masterCalls, rimrockCalls, schedulerCalls } from "../../worker/api/master-calls.ts";
import { masterEndpoints } from "../../worker/api/master-endpoints.ts";
import { commonErrors } from "../../worker/api/master-errors.ts";
import type { Effect } from "../../worker/core/state/effect.ts";
import type { Input } from "../../worker/core/state/input.ts";

export function expectDeclaredErrors(input: Input, effects: readonly Effect[]): void {
  for (const effect of effects) {
    if (effect.type !== "REPLY" || effect.reply.type !== "REFUSED") continue;
    const codes = [commonErrors, ...(rowOf(input)?.errors ?? [])].flatMap(Object.keys);
    const name = "call" in input ? input.call.type : input.type;
    expect(codes, `the errors of ${name}`).toContain(effect.reply.error.code);
  }
}

function rowOf(input: Input): EndpointEntry | undefined {
  if (input.type === "AGENT_REGISTER") return masterEndpoints["/agent-link/v1/register"];
  if (input.type === "OPERATOR_CALL") return masterCalls[input.call.type ?? "UNKNOWN"];
  if (input.type === "OWN_CALL") return rimrockCalls[input.call.type];
  return "call" in input ? schedulerCalls[input.call.type ?? "UNKNOWN"] : undefined;
}
