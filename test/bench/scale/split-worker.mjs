/**
 * The Worker for two workerds: one runs the master's object, the other the edge and all other
 * objects. They call each other through workerd's debug port, at the address `PEER`. In the
 * master's workerd, `GET /meter` counts the calls to the master and the text that it stores.
 */
import { DurableObject } from "cloudflare:workers";
import * as worker from "../../../worker/index.ts";

export { DirectoryObject, FrameworkObject, RelayObject } from "../../../worker/index.ts";

/** Calls by method, and characters by SQLite table. */
const meter = { calls: {}, text: {} };

function add(sums, key, amount) {
  sums[key] = (sums[key] ?? 0) + amount;
}

const { prototype } = worker.MasterObject;
for (const method of Object.getOwnPropertyNames(prototype)) {
  if (method === "constructor") continue;
  const original = prototype[method];
  prototype[method] = function (...args) {
    add(meter.calls, method, 1);
    return original.apply(this, args);
  };
}

function meterText(sql) {
  const { exec } = sql;
  sql.exec = (statement, ...values) => {
    const table = /^(?:INSERT.*? INTO|REPLACE INTO|UPDATE) (\S+)/i.exec(statement)?.[1];
    for (const value of table ? values : [])
      add(meter.text, table, value?.byteLength ?? value?.length ?? 0);
    return exec.call(sql, statement, ...values);
  };
}

export class MasterObject extends worker.MasterObject {
  constructor(ctx, env) {
    meterText(ctx.storage.sql);
    const peer = env.DEBUG_PORT.connect(env.PEER);
    const remote = (namespace, className) => ({
      idFromName: (name) => namespace.idFromName(name),
      get: (id) => peer.getActor("rimrock", className, id.toString()),
    });
    super(ctx, {
      ...env,
      RELAY: remote(env.RELAY, "RelayObject"),
      DIRECTORY: remote(env.DIRECTORY, "DirectoryObject"),
      FRAMEWORK: remote(env.FRAMEWORK, "FrameworkObject"),
    });
  }
}

/**
 * Stands for the master in the other workerd, and forwards each call by itself. Only an object can
 * keep a connection: the edge would open one for each request, at the master's expense.
 */
export class RemoteMaster extends DurableObject {
  master = this.env.DEBUG_PORT.connect(this.env.PEER).getActor(
    "rimrock",
    "MasterObject",
    this.ctx.id.toString(),
  );
}

for (const method of Object.getOwnPropertyNames(prototype)) {
  if (method === "constructor" || method === "alarm") continue;
  RemoteMaster.prototype[method] = function (...args) {
    return this.master[method](...args);
  };
}

// biome-ignore lint/style/noDefaultExport: the platform looks for the handler there.
export default {
  fetch: (request, ...rest) =>
    request.url.endsWith("/meter") ? Response.json(meter) : worker.default.fetch(request, ...rest),
};
