/** Runs a framework's host in a Durable Object. Its whole prototype is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { builtInNames } from "../api/built-ins.ts";
import { hasAddress } from "../config/config.ts";
import { FrameworkHost } from "../frameworks/host/framework-host.ts";
import { SqlTexts } from "../frameworks/host/sql-texts.ts";
import { builtIns } from "../frameworks/index.ts";
import { CLUSTER_DELETED } from "../ports/backup.ts";
import type { FrameworkRpc } from "../ports/built-in.ts";
import type { Cause } from "../ports/meter.ts";
import { objectRuntime } from "../runtime/runtime.ts";
import { defined } from "../std/assert.ts";
import { CallDepth } from "./call-depth.ts";
import { chargesIn, stubsWithCharges } from "./charges.ts";
import { depthOfRequest, stubsWithDepth } from "./depth-stubs.ts";
import { type Env, stubsOf, wipeObject } from "./env.ts";
import { masterAccessOf } from "./master-access.ts";
import type { Meter } from "./meter.ts";
import { expose, FRAMEWORK_METHODS, METER_METHODS } from "./methods.ts";
import { meterOf } from "./object-meter.ts";
import { Probe, type ProbeCall, type ProbeReply } from "./probe.ts";
import { clusterOf } from "./stubs.ts";

export class FrameworkObject extends DurableObject<Env> implements Pick<FrameworkRpc, "wipe"> {
  readonly #host: FrameworkHost;
  readonly #depth: CallDepth;
  readonly #meter: Meter;
  readonly #cause: Cause;
  readonly #probe: Probe;

  static {
    expose(FrameworkObject.prototype, FRAMEWORK_METHODS, (self, call, depth, args) =>
      self.#serve(args, depth, () => call(self.#host)),
    );
    expose(FrameworkObject.prototype, METER_METHODS, (self, call, depth, args) =>
      self.#serve(args, depth, () => call(self.#meter)),
    );
  }

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    // An object that its alarm wakes does not know its name.
    const objectName = ctx.id.name ?? ctx.storage.kv.get<string>("name") ?? "";
    const [clusterId = "", suffix] = objectName.split("/");
    const name = defined(
      builtInNames.find((each) => each === suffix),
      `the object '${objectName}' is a built-in framework`,
    );
    this.#cause = `built_in|${name}`;
    this.#meter = meterOf(ctx.storage, env, {
      runtime: objectRuntime(name, clusterId),
      inUseKey: "name",
    });
    const { runtime } = this.#meter;
    this.#depth = new CallDepth({ runtime, alarm: ctx.storage });
    this.#probe = new Probe(ctx, env, { clusterId, depth: this.#depth });
    const stubs = stubsWithCharges(stubsWithDepth(stubsOf(env, clusterId), this.#depth), () => [
      [this.#meter.cause, 0, 1],
    ]);
    this.#host = new FrameworkHost(builtIns[name], {
      name,
      runtime,
      texts: new SqlTexts(ctx.storage, () => ctx.storage.kv.put("name", objectName)),
      alarm: this.#depth.alarm,
      abort: (reason) => ctx.abort(reason),
      master: masterAccessOf(clusterOf(stubs, { hasAddress: hasAddress(env) })),
      reportEndpoints: (relayId) => stubs.relay(relayId).endpointsChanged(relayId),
      // A request that was admitted before its cluster was deleted may write after the wipe.
      requestExchange: (early) =>
        stubs
          .master()
          .collect(name, early)
          .catch((error: unknown) =>
            String(error).includes(CLUSTER_DELETED) ? this.wipe() : Promise.reject(error),
          ),
    });
    ctx.blockConcurrencyWhile(() => this.#host.start());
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

  override alarm(): void {
    this.#probe.notice("alarm");
    this.#meter.serve([[this.#cause, 0, 1]], () =>
      this.#depth.serveAlarm(() => this.#host.alarm()),
    );
  }

  #serve<T>(event: readonly unknown[] | Request, depth: number, handle: () => T): T {
    return this.#meter.serve(chargesIn(event, this.#cause), () => this.#depth.serve(depth, handle));
  }
}
