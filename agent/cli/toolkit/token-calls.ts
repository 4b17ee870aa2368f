/** The calls of the endpoint `/tokens`. */
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";

export function requestToken(
  operator: Operator,
  message: rimrock.CreateToken,
): Promise<rimrock.CreatedToken> {
  const name = "rimrock.operator.CreateToken";
  return operator.post({ path: "/tokens", name, message, answer: "rimrock.operator.CreatedToken" });
}

export async function listCredentials(operator: Operator): Promise<readonly rimrock.Token[]> {
  const { tokens = [] } = await operator.get({
    path: "/tokens",
    answer: "rimrock.operator.Tokens",
  });
  return tokens;
}

export function revokeById(operator: Operator, id: string): Promise<void> {
  return operator.delete({ path: `/tokens/${encodeURIComponent(id)}` });
}
