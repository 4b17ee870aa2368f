/**
 * Lets Node import the sources itself. Vite's module runner turns every use of an import into a
 * call of a getter, which slows down the tests that simulate a cluster.
 */
import module from "node:module";
import * as hooks from "./typescript-hooks.mjs";

// Vitest evaluates a setup file again for each test file.
const REGISTERED = Symbol.for("rimrock.typescript-hooks");
if (!globalThis[REGISTERED]) {
  // Node 20 has only `register`, which Node 26 deprecates.
  if (module.registerHooks) module.registerHooks(hooks);
  else module.register("./typescript-hooks.mjs", import.meta.url);
}
globalThis[REGISTERED] = true;
