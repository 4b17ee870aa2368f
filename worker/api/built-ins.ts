/** The built-in frameworks, as master, edge and agents know them. */

import { builtInPrincipal } from "../protocol/access/built-in-principal.ts";

/** These name objects and appear in backups: never change one. */
export const builtInNames = ["services", "runs", "jobs"] as const;
export type BuiltInName = (typeof builtInNames)[number];

/**
 * Starts the name of the framework that `rimrock run` registers when it needs no queue. A Python
 * executor takes such a name too, so that its workers get the shared directories.
 */
export const DIRECT_RUN_PREFIX = "rimrock run ";

const frameworkNames: Readonly<Record<BuiltInName, string>> = {
  services: "marathon",
  runs: "runs",
  jobs: "chronos",
};

export function principalOfBuiltIn(name: BuiltInName): string {
  return builtInPrincipal(frameworkNames[name]);
}

/** For wording only: another framework may have the same name. */
export function builtInNamed(frameworkName: string): BuiltInName | undefined {
  return builtInNames.find((name) => frameworkNames[name] === frameworkName);
}

const byPrincipal = new Map(builtInNames.map((name) => [principalOfBuiltIn(name), name]));

/** No credential and no other framework may have such a principal. */
export function builtInOfPrincipal(principal = ""): BuiltInName | undefined {
  return byPrincipal.get(principal);
}
