/**
 * Takes the place of `worker/index.ts`, and counts what the platform would bill; `GET /meter` has
 * the sums. Locally the edge and all objects share one isolate, and so these variables.
 */
import * as worker from "./unmetered.ts";

const billed = { workerRequests: 0, objectRequests: 0, rowsWritten: 0, directoryRequests: 0 };
const MESSAGES_PER_REQUEST = 20;

function afterEachCall(target, method, count) {
  const original = target[method];
  target[method] = function (...args) {
    const result = original.apply(this, args);
    count(result);
    return result;
  };
}

function metered(Class) {
  for (const method of Object.getOwnPropertyNames(Class.prototype)) {
    if (method === "constructor") continue;
    afterEachCall(Class.prototype, method, () => {
      billed.objectRequests += method === "webSocketMessage" ? 1 / MESSAGES_PER_REQUEST : 1;
      if (Class === worker.DirectoryObject) billed.directoryRequests++;
    });
  }
  return class extends Class {
    constructor(ctx, env) {
      meterStorage(ctx.storage);
      super(ctx, env);
    }
  };
}

let isStorageMetered = false;

function meterStorage(storage) {
  if (isStorageMetered) return;
  isStorageMetered = true;
  const [own, kv, sql] = [storage, storage.kv, storage.sql].map(Object.getPrototypeOf);
  const countRow = () => billed.rowsWritten++;
  for (const method of ["put", "delete", "setAlarm", "deleteAlarm"])
    afterEachCall(own, method, countRow);
  for (const method of ["put", "delete"]) afterEachCall(kv, method, countRow);
  afterEachCall(sql, "exec", (cursor) => {
    billed.rowsWritten += cursor.rowsWritten;
  });
}

export const DirectoryObject = metered(worker.DirectoryObject);
export const FrameworkObject = metered(worker.FrameworkObject);
export const MasterObject = metered(worker.MasterObject);
export const RelayObject = metered(worker.RelayObject);

// biome-ignore lint/style/noDefaultExport: the platform looks for the handler there.
export default {
  fetch(request, ...rest) {
    if (request.url.endsWith("/meter")) return Response.json(billed);
    billed.workerRequests++;
    return worker.default.fetch(request, ...rest);
  },
};
