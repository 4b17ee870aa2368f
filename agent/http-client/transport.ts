/**
 * The SDK's transport. The SDK's own requests go over node:http, and never load `fetch`. Other
 * requests use `fetch`, unless it would ignore our proxy or certificates.
 */
import { readFileSync } from "node:fs";
import { Agent } from "node:http";
import type { RequestMaker, Transport } from "../../worker/sdk/transport.ts";
import type { Outward } from "./outward.ts";
import { PlainRequest } from "./plain-messages.ts";
import { proxyFor } from "./proxy.ts";
import { sendPlain } from "./send-plain.ts";

/** `caFile`: certificates to trust besides the public ones. Throws a sentence. */
export function openTransport(caFile?: string): Transport {
  if (caFile === undefined) return outwardTransport();
  const certificates = readFileSync(caFile, "utf8");
  if (certificates.includes("-----BEGIN CERTIFICATE-----")) return outwardTransport(certificates);
  throw new Error(`${caFile} contains no PEM certificate`);
}

/** Like `fetch`, closes an idle connection before a Node server does, which is after 5 s. */
const IDLE_MS = 4_000;
/** Shared, as the connections of `fetch` are. */
const directAgent = new Agent({ keepAlive: true, timeout: IDLE_MS });

/** `certificates`: PEM, trusted besides the public ones. */
export function outwardTransport(certificates?: string): RequestMaker {
  // Loading TLS and the proxy's agent would delay every command for a local cluster.
  let outward: Promise<Outward> | undefined;
  let https: Promise<Agent> | undefined;
  const agentFor = async (url: URL): Promise<Agent> => {
    if (proxyFor(url) !== undefined) {
      outward ??= import("./outward.ts").then(
        (it) => new it.Outward({ certificates, keepAlive: true }),
      );
      return (await outward).agentFor(url);
    }
    if (url.protocol !== "https:") return directAgent;
    https ??= import("./direct-https.ts").then((it) => new it.DirectHttpsAgent(certificates));
    return await https;
  };
  return {
    // The cast holds because only the SDK calls `newRequest`, and it uses no other members.
    newRequest: (url, init) =>
      (PlainRequest.from(url, init) as Request | undefined) ?? new Request(url, init),
    send: async (request: Request | PlainRequest, signal) => {
      const agent = await agentFor(new URL(request.url));
      if (request instanceof PlainRequest) addFetchDefaults(request);
      else if (agent === directAgent) return await fetch(request, { signal });
      // Callers use only the members that `PlainResponse` has.
      return (await sendPlain(request, signal, agent)) as unknown as Response;
    },
  };
}

function addFetchDefaults({ headers }: PlainRequest): void {
  if (!headers.has("accept")) headers.set("accept", "*/*");
  if (headers.has("accept-encoding")) return;
  headers.set("accept-encoding", headers.has("range") ? "identity" : "gzip");
}
