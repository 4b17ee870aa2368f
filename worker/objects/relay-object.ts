/**
 * Runs a relay's host, or a merger, in a Durable Object. Its whole prototype is open to RPC. A
 * separate class for mergers would prevent rolling back a deployment.
 */

import { DurableObject } from "cloudflare:workers";
import { settingsOf } from "../config/config.ts";
import { CLUSTER_DELETED } from "../ports/backup.ts";
import type { RelayPort } from "../ports/ports.ts";
import { MESSAGES_PER_REQUEST } from "../protocol/cloudflare/billing.ts";
import { PING, PONG } from "../protocol/link/frames.ts";
import { Merger } from "../relay/merger.ts";
import { RelayHost, type RelayPorts } from "../relay/relay-host.ts";
import type { SocketPorts } from "../relay/sockets.ts";
import { objectRuntime } from "../runtime/runtime.ts";
import { callDepthOf } from "./at-limits.ts";
import { type CallDepth, DEPTH_OF_EVENT } from "./call-depth.ts";
import { CallRouter } from "./call-router.ts";
import { chargesIn, ForwardedCharges, stubsWithCharges } from "./charges.ts";
import { depthOfRequest, stubsWithDepth } from "./depth-stubs.ts";
import { clusterOfObject, type Env, enlistRelay, stubsOf, wipeObject } from "./env.ts";
import { ALARM, type Meter } from "./meter.ts";
import { expose, MERGER_METHODS, METER_METHODS, RELAY_METHODS } from "./methods.ts";
import { meterOf } from "./object-meter.ts";
import { Probe, type ProbeCall, type ProbeReply } from "./probe.ts";

const AGENTS = "agents|messages";

export class RelayObject extends DurableObject<Env> implements Pick<RelayPort, "wipe"> {
  readonly #host: RelayHost;
  readonly #merger: Merger;
  readonly #forwarded = new ForwardedCharges();
  readonly #depth: CallDepth;
  readonly #meter: Meter;
  readonly #probe: Probe;

  static {
    expose(RelayObject.prototype, RELAY_METHODS, (self, call, depth, args) =>
      self.#serve(args, depth, () => call(self.#host)),
    );
    expose(RelayObject.prototype, MERGER_METHODS, (self, call, depth, args) => {
      self.#forwarded.add(chargesIn(args, "other"));
      return self.#depth.serve(depth, () => call(self.#merger));
    });
    expose(RelayObject.prototype, METER_METHODS, (self, call, depth, args) =>
      self.#serve(args, depth, () => call(self.#meter)),
    );
  }

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const clusterId = clusterOfObject(ctx, env, "RELAY");
    this.#meter = meterOf(ctx.storage, env, {
      runtime: objectRuntime("relay", clusterId),
      inUseKey: "relayId",
    });
    const { runtime } = this.#meter;
    this.#depth = callDepthOf(ctx, env, runtime);
    this.#probe = new Probe(ctx, env, { clusterId, depth: this.#depth });
    const uncharged = stubsWithDepth(stubsOf(env, clusterId), this.#depth);
    const stubs = stubsWithCharges(uncharged, () => [[AGENTS, 0, 1]]);
    const forwarding = stubsWithCharges(uncharged, () => this.#forwarded.take());
    this.#merger = new Merger({
      callMaster: (calls) => forwarding.master().applyMerged(calls),
      pause: (durationMs) => scheduler.wait(durationMs),
    });
    const router = new CallRouter(Date.now);
    const ports: RelayPorts = {
      runtime,
      store: ctx.storage,
      alarm: this.#depth.alarm,
      sockets: socketsOf(ctx, env),
      abort: (reason) => ctx.abort(reason),
      callMaster: (batch) =>
        router.sendBatch(batch, {
          direct: (whole) => stubs.master().relayBatch(whole),
          merger: (id) => stubs.relay(id),
        }),
      readEndpoints: (read) => stubs.framework("services").readEndpoints(read),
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

  probe(call: ProbeCall): Promise<ProbeReply> {
    return this.#probe.serve(call);
  }

  /** RPC could return a stream too, but would not cancel it when the client has gone. */
  override fetch(request: Request): Promise<Response> {
    return this.#serve(request, depthOfRequest(request), () => this.#host.fetch(request));
  }

  override webSocketMessage(socket: WebSocket, frame: string | ArrayBuffer): void {
    this.#probe.notice("frame");
    this.#meter.serve([[AGENTS, 0, 1 / MESSAGES_PER_REQUEST]], () =>
      this.#depth.serve(DEPTH_OF_EVENT, () => this.#host.socketMessage(socket, frame)),
    );
  }

  override webSocketClose(socket: WebSocket): void {
    this.#serve([], DEPTH_OF_EVENT, () => this.#host.socketClosed(socket));
  }

  override webSocketError(socket: WebSocket): void {
    this.#serve([], DEPTH_OF_EVENT, () => this.#host.socketClosed(socket));
  }

  override alarm(): void {
    this.#meter.serve(ALARM, () => this.#depth.serveAlarm(() => this.#host.alarm()));
  }

  #serve<T>(event: readonly unknown[] | Request, depth: number, handle: () => T): T {
    return this.#meter.serve(chargesIn(event, AGENTS), () => this.#depth.serve(depth, handle));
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
