/** Decides RIMROCK_OPEN. It keeps its value until `--open` or `--close` changes it. */
import { readAccess } from "../../worker/config/access.ts";
import { Secret } from "../../worker/std/secret.ts";
import { fail } from "../cli/toolkit/command.ts";
import type { Bindings } from "./ports.ts";
import { deployCommand, type Survey } from "./survey.ts";

export interface Openness extends Bindings {
  /** Present unless the deployment is known to be closed after the upload. */
  readonly warning?: string;
}

export function decideOpenness(survey: Survey): Openness {
  const { options, configuration, deployed } = survey;
  const asked = options.close ? "no" : options.open;
  const configured = configuration.variables.RIMROCK_OPEN?.toString();
  const stored = deployed?.bindings.get("RIMROCK_OPEN");
  if (asked !== undefined && configured !== undefined && asked !== configured) {
    fail("Remove RIMROCK_OPEN from wrangler.toml: the next upgrade would undo this flag.");
  }
  const text = asked ?? configured ?? stored?.text;
  const remedy = `To close it: ${deployCommand(survey, "--close")}`;
  if (text === undefined) {
    if (stored)
      return { warning: `RIMROCK_OPEN cannot be read, so the deployment may be OPEN.\n${remedy}` };
    const isBeforeCredentials =
      deployed && (deployed.rootSecrets.length === 0 || !deployed.bindings.has("DIRECTORY"));
    return isBeforeCredentials ? fail(choiceText(survey)) : {};
  }
  // A variable and a secret cannot share a name.
  const bindings =
    stored?.type === "secret_text"
      ? { secrets: { RIMROCK_OPEN: new Secret(text) } }
      : { variables: { RIMROCK_OPEN: text } };
  const { openRealms } = readAccess({ RIMROCK_OPEN: text }, (name, why) => fail(`${name} ${why}`));
  if (openRealms.length === 0) return bindings;
  const extent = openRealms.includes("access")
    ? "can run commands on every agent"
    : `needs no credentials for: ${openRealms.join(", ")}`;
  return {
    ...bindings,
    warning: `The deployment is OPEN: anyone who reaches it ${extent}.\n${remedy}`,
  };
}

function choiceText(survey: Survey): string {
  return `'${survey.name}' has no credentials yet. The upgrade keeps its state, but once it is closed:
  * Agents are refused until they are upgraded and join with a token. Their tasks keep running,
    but frameworks are told that those are unreachable or lost, and may replace them.
  * Frameworks are refused until they send a token or a password.
Nothing was changed. Choose:
  ${deployCommand(survey, "--open")}     stay open, hand out credentials, then use --close
  ${deployCommand(survey, "--close")}    close now`;
}
