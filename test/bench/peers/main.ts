/** One round of one system, inside the namespaces of `runIsolated`. Prints a `Round` as JSON. */
import { requireOnlyLoopback } from "./isolation.ts";
import { NomadDriver } from "./nomad.ts";
import { RimrockDriver } from "./rimrock.ts";
import { measureRound } from "./round.ts";
import type { Sizes, System } from "./rows.ts";

export interface RoundRequest extends Sizes {
  readonly system: System;
  /** The path of the system's executable. */
  readonly executable: string;
}

const TIMEOUT_MS = 600_000;

requireOnlyLoopback();
const { system, executable, ...sizes }: RoundRequest = JSON.parse(process.argv[2] ?? "");
setTimeout(() => {
  throw new Error(`${system}'s round did not end within ${TIMEOUT_MS / 1_000} s`);
}, TIMEOUT_MS);
// Node loads its HTTP client at the first use, which must not count as the cold start.
await fetch("data:,");
const driver = system === "Nomad" ? new NomadDriver(executable) : new RimrockDriver(executable);
console.log(JSON.stringify(await measureRound(driver, sizes)));
process.exit(0);
