/**
 * Runs steps together once the event loop has read all ready sockets. Under load, writing between
 * the reads costs much more CPU: each write wakes its peer, and the CPU's caches go cold.
 */

const steps: (() => void)[] = [];

export function afterReads(step: () => void): void {
  if (steps.push(step) === 1) setImmediate(runSteps);
}

function runSteps(): void {
  for (const step of steps.splice(0)) step();
}
