/** Changes the directory, and then informs the masters that the change concerns. */

import { directoryErrors } from "../api/access-errors.ts";
import { DONE } from "../api/answer.ts";
import { issuerId } from "../api/identity.ts";
import { clusterNamed, issuerFor } from "../directory/listing.ts";
import type { Listing, ListingChange } from "../ports/ports.ts";
import type { EdgeContext } from "./context.ts";
import { EMPTY, type Outcome } from "./handler.ts";
import { appliedAnswer } from "./routes/master-api.ts";

export async function changeDirectory(
  context: EdgeContext,
  change: ListingChange,
): Promise<Outcome<undefined>> {
  const { directory, deployment, principal } = context.var;
  const old = await directory.fresh();
  const changed = await directory.change(change);
  if (!changed.ok) return changed.error;
  const listing = changed.value;
  const notices = listing.clusters.flatMap(({ name, id }) => {
    const [before, now] = [factsAbout(old, name), factsAbout(listing, name)];
    return [...new Map([...before, ...now])]
      .filter(([subject]) => before.get(subject)?.text !== now.get(subject)?.text)
      .map(([subject, { field, issuer }]) =>
        deployment.cluster(id).master.apply(principal, {
          type: "DIRECTORY_CHANGED",
          callName: change.type,
          change: {
            subject,
            field,
            before: before.get(subject)?.text,
            after: now.get(subject)?.text,
          },
          issuer:
            issuer === undefined ? undefined : { id: issuerId(issuer), version: listing.version },
        }),
      );
  });
  const failed = (await Promise.allSettled(notices)).filter(
    (notice) => notice.status === "rejected" || appliedAnswer(notice.value) !== DONE,
  );
  return failed.length === 0 ? EMPTY : directoryErrors.MASTERS_UNINFORMED(failed.length);
}

interface Fact {
  readonly field: string;
  readonly text: string;
  readonly issuer?: string;
}

/** What the listing says about a cluster, by the subject under which the audit log shows it. */
function factsAbout(listing: Listing, cluster: string): ReadonlyMap<string, Fact> {
  const facts = new Map<string, Fact>();
  const hosts = clusterNamed(listing, cluster)?.hosts;
  if (hosts) facts.set(`cluster ${cluster}`, { field: "hosts", text: hosts.join(", ") || "none" });
  for (const entry of listing.issuers) {
    const { name, clientSecret, registration: _, ...trust } = issuerFor(entry, cluster);
    if (!trust.rules?.length) continue;
    facts.set(`issuer ${name}`, { field: "trust", text: JSON.stringify(trust), issuer: name });
    // A fact of its own, so that a new secret closes no streams and disables no webhooks.
    if (clientSecret) {
      const text = new Date(clientSecret.setMs).toISOString();
      facts.set(`client secret of issuer ${name}`, { field: "stored", text });
    }
  }
  return facts;
}
