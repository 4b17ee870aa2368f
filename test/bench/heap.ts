/** Measures the heap after a collection, array buffers included. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

export function megabytes(gc: () => void): number {
  gc();
  gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 2 ** 20;
}

export function collector(): () => void {
  setFlagsFromString("--expose-gc");
  // The function appears in contexts that are made after the flag was set.
  return runInNewContext("gc") as () => void;
}
