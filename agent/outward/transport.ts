/** The SDK's transport. Uses node:http where `fetch` would ignore our proxy or certificates. */
import { readFileSync } from "node:fs";
import { httpTransport, type Transport } from "../../worker/sdk/transport.ts";
import { proxyFor } from "./proxy.ts";

/** `caFile`: certificates to trust besides the public ones. Throws a sentence. */
export function openTransport(caFile?: string): Transport {
  if (caFile === undefined) return outwardTransport();
  const certificates = readFileSync(caFile, "utf8");
  if (certificates.includes("-----BEGIN CERTIFICATE-----")) return outwardTransport(certificates);
  throw new Error(`${caFile} contains no PEM certificate`);
}

/** `certificates`: PEM, trusted besides the public ones. */
export function outwardTransport(certificates?: string): Transport {
  const direct = httpTransport();
  let byNode: Promise<Transport> | undefined;
  return {
    send: async (request, signal) => {
      const url = new URL(request.url);
      const needsNode = url.protocol === "https:" || proxyFor(url) !== undefined;
      if (!needsNode) return await direct.send(request, signal);
      // Loading TLS and the proxy's agent would delay every command for a local cluster.
      byNode ??= import("./node-transport.ts").then((it) => it.nodeTransport(certificates));
      return await (await byNode).send(request, signal);
    },
  };
}
