/** A master or an agent that speaks JSON, and whose events and responses the test chooses. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { onTestFinished } from "vitest";
import type { Authority } from "../../support/authority.ts";

export async function startScriptedServer(authority?: Authority) {
  const requests = [];
  const calls = [];
  /** Each replaces the response to the next request that starts with a call of its type. */
  const interceptions: { type: string; respond(response: ServerResponse): void }[] = [];
  const subscribed = { framework_id: { value: "f" }, heartbeat_interval_seconds: 15 };
  let stream: ServerResponse | undefined;
  const send = (event: object): void => {
    const json = JSON.stringify(event);
    stream?.write(`${Buffer.byteLength(json)}\n${json}`);
  };
  const serve = async (request: IncomingMessage, response: ServerResponse) => {
    const { headers, url } = request;
    const isBatch = headers["content-type"] === "application/recordio";
    const body = await text(request);
    const batch = (isBatch ? body.split(/\d+\n/).slice(1) : [body]).map((it) => JSON.parse(it));
    requests.push({ headers, url, size: batch.length });
    calls.push(...batch);
    if (interceptions[0]?.type === batch[0].type) return interceptions.shift()?.respond(response);
    if (isBatch) return response.end(JSON.stringify(batch.map(() => ({ status: 202 }))));
    if (batch[0].type !== "SUBSCRIBE") return response.writeHead(202).end();
    const ofMaster = { "Mesos-Stream-Id": "s", "Rimrock-Batch-Calls": "1000" };
    stream = response.writeHead(200, url?.endsWith("/executor") ? {} : ofMaster);
    send({ type: "SUBSCRIBED", subscribed });
  };
  const server = authority
    ? createTlsServer({ key: authority.key, cert: authority.cert }, serve)
    : createServer(serve);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  return {
    url: authority ? `https://localhost:${port}` : `http://127.0.0.1:${port}`,
    ...{ requests, calls, subscribed, send },
    types: () => calls.map(({ type }) => type),
    callsOf: (type: string) => calls.filter((call) => call.type === type),
    intercept: (type: string, respond: (response: ServerResponse) => void) =>
      void interceptions.push({ type, respond }),
    /** Resolves with the response to the next such call, which the test then writes. */
    hold: (type: string) =>
      new Promise<ServerResponse>((respond) => interceptions.push({ type, respond })),
    endStream: () => void stream?.end(),
  };
}
