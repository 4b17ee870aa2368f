import type { Transferred } from "../protocol/services/answers.ts";
import type { Operator } from "./operator.ts";

/**
 * Makes the principal `to` the owner of a group or a service, and lets it use the secrets that the
 * services name. After a failure, call it again.
 */
export async function transferService(
  { services, secrets }: Operator,
  id: string,
  to: string,
): Promise<Transferred> {
  const done = await services.transfer(id, to);
  for (const name of done.secrets) await secrets.set(name, { allow: { principals: [to] } });
  return done;
}
