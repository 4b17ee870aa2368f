/** A transport for plain HTTP that ignores the environment's proxies, and never loads `fetch`. */
import { Agent } from "node:http";
import type { RequestMaker } from "../../../../worker/sdk/transport.ts";
import { sendPlain } from "../../../http-client/send-plain.ts";
import { outwardTransport } from "../../../http-client/transport.ts";

export function directTransport(): RequestMaker {
  const agent = new Agent({ keepAlive: true });
  return {
    newRequest: outwardTransport().newRequest,
    // The SDK uses only the members that `PlainResponse` has.
    send: async (request, signal) =>
      (await sendPlain(request, signal, agent)) as unknown as Response,
  };
}
