/** Connects a local cluster to the database of DATABASE_URL. */
import { Secret } from "../../worker/std/secret.ts";
import type { Bridge } from "../cli/database/bridge.ts";

/** Removes the URL from `environment`, so that no child inherits it. Waits for no database. */
export async function bridgeHistory(
  environment: NodeJS.ProcessEnv,
  report: (line: string) => void,
): Promise<Bridge | undefined> {
  const url = environment.DATABASE_URL;
  if (!url) return undefined;
  // The name is common, and a shell may have it set for another program.
  if (!url.includes("postgres")) {
    report(
      "DATABASE_URL is not a PostgreSQL URL, so it is ignored, and the cluster keeps only recent history in its own storage.",
    );
    return undefined;
  }
  delete environment.DATABASE_URL;
  // Other commands need not load the driver.
  const { startBridge } = await import("../cli/database/bridge.ts");
  const bridge = await startBridge(new Secret(url));
  void bridge.problem().then((problem) => problem && report(problem));
  return bridge;
}
