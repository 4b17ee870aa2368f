/** The SDK's client, for calls to agents. Only pages that load on demand may import it. */
import { Operator } from "../../sdk/operator.ts";
import { PREFIX } from "./links.ts";
import { refresh } from "./request.ts";

/** A request that gets 401 has done nothing, so it is repeated with a refreshed session. */
async function send(request: Request, signal: AbortSignal): Promise<Response> {
  const response = await fetch(request.clone(), { signal });
  if (response.status !== 401 || !(await refresh(PREFIX))) return response;
  void response.body?.cancel();
  return await fetch(request, { signal });
}

export const operator = new Operator({ master: location.origin + PREFIX, transport: { send } });
