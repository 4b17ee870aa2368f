/**
 * Lets Node import the sources itself. Vite's module runner turns every use of an import into a
 * call of a getter, which slows down the tests that simulate a cluster.
 */
import { register } from "node:module";

// Vitest evaluates a setup file again for each test file.
const REGISTERED = Symbol.for("rimrock.typescript-hooks");
if (!globalThis[REGISTERED]) register("./typescript-hooks.mjs", import.meta.url);
globalThis[REGISTERED] = true;
