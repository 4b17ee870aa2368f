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
  "apac-ne",
  "apac-se",
  "oc",
  "afr",
  "me",
];
export const JURISDICTIONS: readonly string[] = ["eu", "us", "fedramp"];
/** Stands for a jurisdiction that `npm run deploy` cannot read, because it is a secret. */
export const SOME_JURISDICTION = "restricted";

/** Follows "RIMROCK_JURISDICTION", if its value contradicts the record in `RIMROCK_PLACE`. */
export function jurisdictionProblem(current: string | undefined, record = ""): string | undefined {
  const first = record.split(",").find((it) => [...JURISDICTIONS, SOME_JURISDICTION].includes(it));
  // A secret that could not be read may have been empty all along.
  const mayMatch = first && current !== undefined && [first, current].includes(SOME_JURISDICTION);
  if (record === "" || first === (current || undefined) || mayMatch) return undefined;
  return (
    `has changed since the data was stored (RIMROCK_PLACE=${record}), which would hide all clusters. ` +
    `${first ? "Restore its earlier value" : "Delete it"} to get them back, or delete RIMROCK_PLACE to go on without them.`
  );
}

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
