/**
 * Returns the garbage of a start to the operating system. Miniflare leaves several copies of the
 * Worker's bundle behind whenever it starts workerd, some 50 MB. An idle process keeps them
 * for up to two minutes, which is longer than most test clusters live.
 */

/** A collection takes about 0.1 s of CPU, which must not delay the agents or the first task. */
const DELAY_MS = 2_000;

let timer: NodeJS.Timeout | undefined;

/** Collects once, shortly after the last call. Never keeps the process running. */
export function collectGarbageSoon(): void {
  clearTimeout(timer);
  // Node can be built without its inspector.
  if (process.features.inspector) timer = setTimeout(collectGarbage, DELAY_MS).unref();
}

/** Unlike `gc()`, this also shrinks the young generation. The session opens no port. */
function collectGarbage(): void {
  const session = new (process.getBuiltinModule("node:inspector").Session)();
  session.connect();
  // V8 holds a lock during the callback, which disconnecting needs too.
  session.post("HeapProfiler.collectGarbage", () => setImmediate(() => session.disconnect()));
}
