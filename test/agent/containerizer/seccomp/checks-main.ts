/** Runs only the seccomp checks, with a newer setpriv(1) in place. */
import { seccompChecks } from "../checks/seccomp.ts";

// Containers do not keep the process alive, so it would exit while a check waits only for one.
setInterval(() => {}, 1_000);
for (const [rule, check] of Object.entries(seccompChecks)) {
  let failure = "";
  try {
    await check("cgroups");
  } catch (cause) {
    failure = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
  }
  console.log(`CHECK ${JSON.stringify({ rule, failure })}`);
}
process.exit(0);
