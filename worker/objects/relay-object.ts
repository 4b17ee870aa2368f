/** Runs a relay's host in a Durable Object. Every method with a string name is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { settingsOf } from "../config/config.ts";
import { CLUSTER_DELETED } from "../ports/backup.ts";
import type { RelayRpc } from "../ports/rpc.ts";
import { PING, PONG } from "../protocol/link/frames.ts";
import { RelayHost, type RelayPorts } from "../relay/relay-host.ts";
import type { SocketPorts } from "../relay/sockets.ts";
import type { Served } from "../runtime/runtime.ts";
import { objectRuntime } from "../runtime/runtime.ts";
import { clusterOfObject, type Env, enlistRelay, stubsOf, wipeObject } from "./env.ts";

export class RelayObject extends DurableObject<Env> implements Served<RelayRpc> {
  readonly #host: RelayHost;

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const clusterId = clusterOfObject(ctx, env, "RELAY");
    const stubs = stubsOf(env, clusterId);
    const ports: RelayPorts = {
      runtime: objectRuntime("relay", clusterId),
      store: ctx.storage,
      alarm: ctx.storage,
      sockets: socketsOf(ctx, env),
      abort: (reason) => ctx.abort(reason),
      callMaster: (batch) => stubs.master().relayBatch(batch),
    };
    this.#host = new RelayHost(ports, settingsOf(env));
    ctx.blockConcurrencyWhile(async () => {
      if (!(await enlistRelay(ctx, env, clusterId))) ctx.abort(CLUSTER_DELETED);
      await this.#host.start();
    });
  }

  wipe(): Promise<void> {
    return wipeObject(this.ctx);
  }

  poll(...args: Parameters<RelayHost["poll"]>) {
    return this.#host.poll(...args);
  }

  report(...args: Parameters<RelayHost["report"]>) {
    return this.#host.report(...args);
  }

  callReply(...args: Parameters<RelayHost["callReply"]>) {
    return this.#host.callReply(...args);
  }

  callInput(...args: Parameters<RelayHost["callInput"]>) {
    return this.#host.callInput(...args);
  }

  agentMetrics(...args: Parameters<RelayHost["agentMetrics"]>) {
    return this.#host.agentMetrics(...args);
  }

  fromMaster(...args: Parameters<RelayHost["fromMaster"]>) {
    return this.#host.fromMaster(...args);
  }

  callerHungUp(...args: Parameters<RelayHost["callerHungUp"]>) {
    return this.#host.callerHungUp(...args);
  }

  /** RPC could return a stream too, but would not cancel it when the client has gone. */
  override fetch(request: Request): Promise<Response> {
    return this.#host.fetch(request);
  }

  override webSocketMessage(socket: WebSocket, frame: string | ArrayBuffer): void {
    this.#host.socketMessage(socket, frame);
  }

  override webSocketClose(socket: WebSocket): void {
    this.#host.socketClosed(socket);
  }

  override webSocketError(socket: WebSocket): void {
    this.#host.socketClosed(socket);
  }

  override alarm(): void {
    this.#host.alarm();
  }
}

function socketsOf(ctx: DurableObjectState, env: Env): SocketPorts {
  ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair(PING, PONG));
  return {
    version: env.RIMROCK_VERSION?.id ?? "",
    accept: () => {
      const { 0: webSocket, 1: socket } = new WebSocketPair();
      ctx.acceptWebSocket(socket);
      return { socket, response: new Response(null, { status: 101, webSocket }) };
    },
    all: () => ctx.getWebSockets(),
    pingedMs: (socket: WebSocket) => ctx.getWebSocketAutoResponseTimestamp(socket)?.getTime(),
  };
}
