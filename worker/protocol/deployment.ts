/** Names that the Worker shares with the programs that deploy and call it. */

/** The name and the id of the cluster at a deployment's bare address. It always exists. */
export const DEFAULT_CLUSTER = "default";
/** Names of clusters and issuers are DNS labels. */
export const CLUSTER_NAME = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

export const LOCATIONS: readonly string[] = [
  "wnam",
  "enam",
  "sam",
  "weur",
  "eeur",
  "apac",
  "oc",
  "afr",
  "me",
];
export const JURISDICTIONS: readonly string[] = ["eu", "us", "fedramp"];

/**
 * The variables that hold root secrets, newest first. The platform cannot rename a secret or read
 * it back, so each generation has its own name: RIMROCK_SECRET, RIMROCK_SECRET_2, and so on.
 */
export function rootSecretNames(variables: readonly string[]): readonly string[] {
  return variables
    .filter((name) => /^RIMROCK_SECRET(?:_(?:[2-9]|[1-9]\d+))?$/.test(name))
    .sort((a, b) => generationOf(b) - generationOf(a));
}

export function generationOf(rootSecretName: string): number {
  return Number(rootSecretName.split("_")[2] ?? 1);
}
