/** A master or an agent whose events the test chooses, for orders that are rare in a cluster. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { onTestFinished } from "vitest";
import type { Messages } from "../../../worker/protocol/descriptors.ts";
import { decodeProtobuf, encodeProtobuf } from "../../../worker/protocol/wire/protobuf.ts";
import { encodeRecord } from "../../../worker/protocol/wire/record-io.ts";

type Api = "scheduler" | "executor";

/** Greets every SUBSCRIBE with `subscribed`, and accepts all calls within the real size limit. */
export async function startScriptedServer<A extends Api>(
  api: A,
  subscribed: Messages[`mesos.v1.${A}.Event`],
) {
  const calls: Messages[`mesos.v1.${A}.Call`][] = [];
  const userAgents = new Set<string | undefined>();
  /** Each replaces the response to the next call of its type, which is then not recorded. */
  const interceptions: { type: string; respond(response: ServerResponse): void }[] = [];
  let stream: ServerResponse | undefined;
  const send = (event: typeof subscribed): void => {
    stream?.write(encodeRecord(encodeProtobuf(`mesos.v1.${api}.Event`, event)));
  };
  const server = createServer(async (request, response) => {
    userAgents.add(request.headers["user-agent"]);
    if (request.url?.startsWith("/login")) return void response.end("Sign in");
    if (!request.url?.startsWith("/api/")) return void response.writeHead(405).end();
    const call = decodeProtobuf(`mesos.v1.${api}.Call`, await buffer(request));
    if (!call.ok) return void response.writeHead(400).end();
    if (interceptions[0]?.type === call.value.type) return interceptions.shift()?.respond(response);
    calls.push(call.value);
    if (call.value.type !== "SUBSCRIBE") return void response.writeHead(202).end();
    stream = response;
    send(subscribed);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { address, calls, userAgents, interceptions, send, endStream: () => void stream?.end() };
}
