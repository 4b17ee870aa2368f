/** The rules for reading and changing the directory's content. */

import { directoryErrors } from "../api/access-errors.ts";
import { parseGrant } from "../api/identity.ts";
import type { IssuerEntry } from "../api/issuer-entry.ts";
import type { Checked } from "../api/request.ts";
import { isSafeUrl } from "../auth/issuers.ts";
import { ISSUER_KINDS } from "../auth/login-rules.ts";
import type { ClusterEntry, Listing, ListingChange } from "../ports/ports.ts";
import { CLUSTER_NAME, DEFAULT_CLUSTER } from "../protocol/deployment.ts";
import { utf8Length } from "../protocol/wire/utf8.ts";
import { unreachable } from "../std/assert.ts";
import { err, ok } from "../std/result.ts";

export const defaultEntry: ClusterEntry = { name: DEFAULT_CLUSTER, id: DEFAULT_CLUSTER, hosts: [] };
export const firstListing: Listing = { version: 0, clusters: [defaultEntry], issuers: [] };

/** As JSON. One stored value holds 2 MB, and may take two bytes for a character. */
const LISTING_BYTES = 900_000;
const NAME_RULE =
  "A name must have 1 to 63 lowercase letters, digits or hyphens, and cannot start or end with " +
  "a hyphen.";

export function changeListing(listing: Listing, change: ListingChange): Checked<Listing> {
  const changed = changedPart(listing, change);
  if (!changed.ok) return changed;
  const next = { ...listing, ...changed.value, version: listing.version + 1 };
  // A full directory must not stop a deletion.
  const fits = "id" in change || utf8Length(JSON.stringify(next)) <= LISTING_BYTES;
  return fits ? ok(next) : err(directoryErrors.DIRECTORY_FULL(LISTING_BYTES));
}

export function clusterNamed({ clusters }: Listing, name: string): ClusterEntry | undefined {
  return clusters.find((cluster) => cluster.name === name);
}

/** The issuer with only its rules for this cluster. */
export function issuerFor(issuer: IssuerEntry, cluster: string | undefined): IssuerEntry {
  return {
    ...issuer,
    rules: issuer.rules?.filter((rule) => (rule.cluster ?? DEFAULT_CLUSTER) === cluster),
  };
}

/** Those that a browser can sign in with, each with only its rules for this cluster. */
export function browserIssuers({ issuers }: Listing, cluster: string): readonly IssuerEntry[] {
  return issuers
    .map((issuer) => issuerFor(issuer, cluster))
    .filter(({ browser, rules }) => browser && rules?.length);
}

function changedPart(listing: Listing, change: ListingChange): Checked<Partial<Listing>> {
  switch (change.type) {
    case "CREATE_CLUSTER": {
      const { name } = change.cluster;
      if (!CLUSTER_NAME.test(name)) return err(directoryErrors.ENTRY_INVALID(NAME_RULE));
      if (clusterNamed(listing, name)) return err(directoryErrors.CLUSTER_EXISTS(name));
      if (listing.deleting?.some((cluster) => cluster.name === name))
        return err(directoryErrors.DELETION_UNFINISHED(name));
      return putCluster(listing, change.cluster);
    }
    case "DELETE_CLUSTER":
      return ok(withoutCluster(listing, change.id));
    case "FORGET_CLUSTER":
      return ok({ deleting: listing.deleting?.filter(({ id }) => id !== change.id) });
    case "SET_HOSTS": {
      const cluster = clusterNamed(listing, change.name);
      if (cluster === undefined) return err(directoryErrors.CLUSTER_NOT_FOUND(change.name));
      return putCluster(listing, { ...cluster, hosts: change.hosts });
    }
    case "SET_ISSUER": {
      const problem = checkIssuer(listing, change.issuer);
      if (problem !== undefined) return err(directoryErrors.ENTRY_INVALID(problem));
      return ok({ issuers: withEntry(listing.issuers, change.issuer) });
    }
    case "RESEAL_ISSUER": {
      const resealed = (issuer: IssuerEntry): IssuerEntry =>
        issuer.clientSecret?.sealed === change.replaces
          ? { ...issuer, clientSecret: { ...issuer.clientSecret, sealed: change.sealed } }
          : issuer;
      return ok({ issuers: listing.issuers.map(resealed) });
    }
    case "REMOVE_ISSUER": {
      const issuers = listing.issuers.filter(({ name }) => name !== change.name);
      const isKnown = issuers.length < listing.issuers.length;
      return isKnown ? ok({ issuers }) : err(directoryErrors.ISSUER_NOT_FOUND(change.name));
    }
    default:
      return unreachable(change);
  }
}

function putCluster({ clusters }: Listing, cluster: ClusterEntry): Checked<Partial<Listing>> {
  const hosts = [...new Set(cluster.hosts.map((host) => host.toLowerCase().replace(/\.$/, "")))];
  for (const host of hosts) {
    if (!host.split(".").every((label) => CLUSTER_NAME.test(label))) {
      const problem = `'${host.slice(0, 100)}' is not a valid hostname. Omit the scheme, port and path.`;
      return err(directoryErrors.ENTRY_INVALID(problem));
    }
    const owner = clusters.find(
      (other) => other.name !== cluster.name && other.hosts.includes(host),
    );
    if (owner !== undefined) return err(directoryErrors.HOST_TAKEN(host, owner.name));
  }
  return ok({ clusters: withEntry(clusters, { ...cluster, hosts }) });
}

/** Its rules go too, or they would admit their callers to the next cluster of that name. */
function withoutCluster(
  { clusters, issuers, deleting = [] }: Listing,
  id: string,
): Partial<Listing> {
  const entry = clusters.find((cluster) => cluster.id === id);
  if (entry === undefined) return {};
  return {
    clusters: clusters.filter((cluster) => cluster !== entry),
    deleting: [...deleting, { ...entry, hosts: [] }],
    issuers: issuers
      .map((issuer) => ({
        ...issuer,
        rules: issuer.rules?.filter(({ cluster }) => cluster !== entry.name),
      }))
      .filter(({ rules }) => rules?.length),
  };
}

/** Replaces the entry of the same name, or appends. */
function withEntry<T extends { readonly name: string }>(
  entries: readonly T[],
  entry: T,
): readonly T[] {
  const at = entries.findIndex(({ name }) => name === entry.name);
  return at === -1 ? [...entries, entry] : entries.with(at, entry);
}

function checkIssuer(listing: Listing, entry: IssuerEntry): string | undefined {
  const { name, issuer, audience, jwks_uri = issuer, rules = [], scopes = [] } = entry;
  if (!CLUSTER_NAME.test(name)) return NAME_RULE;
  if (!isSafeUrl(issuer) || !isSafeUrl(jwks_uri))
    return "The issuer URL and the URL of its signing keys must use HTTPS.";
  if (audience === "")
    return "Specify an audience. Without one, tokens issued for other applications would be accepted.";
  if (!scopes.every((scope) => /^[!#-[\]-~]{1,200}$/.test(scope)))
    return "A scope must be one word without quotes. Repeat --scope to request several.";
  const twin = listing.issuers.find(
    (other) => other.name !== name && other.issuer === issuer && other.audience === audience,
  );
  if (twin)
    return (
      `The issuer '${twin.name}' already has this URL and audience. Add the rules to that issuer ` +
      "instead."
    );
  if (rules.length === 0) return "An issuer needs at least one login rule.";
  for (const [at, rule] of rules.entries()) {
    const { claims = {}, cluster = DEFAULT_CLUSTER } = rule;
    const grant = parseGrant(rule, ISSUER_KINDS);
    if (!grant.ok) return `Rule ${at + 1}: ${grant.error}`;
    if (!clusterNamed(listing, cluster)) return `Rule ${at + 1}: There is no cluster '${cluster}'.`;
    if (Object.keys(claims).length === 0) {
      return (
        `Rule ${at + 1} requires no claims, so it would grant access to every user of the ` +
        "issuer. Add a claim to match."
      );
    }
  }
  return undefined;
}
