/** Starts every Node bundle: CommonJS libraries need `require` for Node's modules. */
export const REQUIRE_BANNER =
  'import { createRequire as requireFrom } from "node:module";' +
  "const require = requireFrom(import.meta.url);";
