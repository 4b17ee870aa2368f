/** DATABASE_URL is uploaded only on request: a shell may have it set for another program. */
import { BRIDGE_HOST, NOT_NEON, readHistory } from "../../worker/history/settings.ts";
import { fail } from "../cli/toolkit/command.ts";
import type { Bindings, Ports } from "./ports.ts";
import type { Survey } from "./survey.ts";

export function historySecrets(
  { options, configuration }: Survey,
  { environment: { DATABASE_URL } }: Ports,
): Bindings["secrets"] {
  if ("DATABASE_URL" in configuration.variables)
    fail("Remove DATABASE_URL from wrangler.toml: it is a secret. Export it, and add --history.");
  if (!options.history) return undefined;
  const { url } =
    readHistory({ DATABASE_URL }, (variable, message) => fail(`${variable} ${message}`)) ??
    fail("--history needs the environment variable DATABASE_URL.");
  if (new URL(url.reveal()).hostname === BRIDGE_HOST) fail(`DATABASE_URL ${NOT_NEON}`);
  return { DATABASE_URL: url };
}
