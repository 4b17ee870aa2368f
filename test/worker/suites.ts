/**
 * Each test file gets a new workerd, which takes seconds to load the sources, so suites share a
 * file. They do not all share one: the pool adds a proxy to the Worker's prototype chain with every
 * request, and a runtime gets slower the longer it lives.
 */
import { describe } from "vitest";

type Suites = Readonly<Record<string, () => Promise<unknown>>>;

declare global {
  interface ImportMeta {
    /** Vite replaces the call by one import function for each file that matches. */
    glob(pattern: string): Suites;
  }
}

export function describeAll(suites: Suites): void {
  for (const [path, load] of Object.entries(suites))
    describe(path, async () => void (await load()));
}
