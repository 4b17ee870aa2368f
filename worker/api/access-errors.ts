/** Why a caller is not admitted, and why credentials or the directory cannot be changed. */
import { failure, withStatus } from "./answer.ts";

/** The edge adds the challenge to a 401. */
export const admissionErrors = {
  ...withStatus(401, {
    CREDENTIALS_MISSING: () =>
      "This call needs credentials. Send a bearer token, or HTTP Basic with principal and " +
      "secret; `rimrock login URL` stores a token.",
    CREDENTIALS_WRONG: () =>
      "The credentials are not valid for this cluster. Check them, and the cluster's address.",
    CREDENTIALS_EXPIRED: () => "The token has expired. Get a new one.",
    CREDENTIALS_REVOKED: () => "The credentials were revoked or replaced. Get new ones.",
  }),
  ...withStatus(
    503,
    { ISSUER_CHANGED: () => "The issuer's rules have just changed. Try again." },
    { "Retry-After": "5" },
  ),
  OVER_LIMIT: ({ what, waitSeconds }: { what: string; waitSeconds: number }) =>
    failure("OVER_LIMIT", 429, `Too many ${what}. Try again in ${waitSeconds} s.`, {
      "Retry-After": String(waitSeconds),
    }),
};

/** Only the edge finds these. */
export const entranceErrors = {
  ...withStatus(401, {
    ISSUER_TOKEN_REFUSED: (why: string) => `The issuer's token is not accepted: ${why}.`,
  }),
  ...withStatus(403, {
    CROSS_SITE: () => "Pages of other sites may not use the browser's credentials here.",
    PORT_INTERNAL: () => "This port is internal. Use the URL that 'rimrock start' printed.",
    CROSS_SITE_CHANGE: () => "Pages of other sites need a token to change this cluster.",
  }),
  ...withStatus(
    503,
    {
      ISSUER_UNREACHED: (issuer: string) =>
        `The keys of the issuer ${issuer} could not be fetched; the log says why. Try again.`,
    },
    { "Retry-After": "5" },
  ),
};

export const aclErrors = {
  ...withStatus(400, {
    ACLS_INVALID: ({ problem }: { problem: string }) =>
      `The access lists are not valid: ${problem}.`,
    ACCESS_QUESTION_INVALID: ({ problem }: { problem: string }) => problem,
  }),
  ...withStatus(409, {
    ACLS_LOCK_OUT: () =>
      "With these access lists you could not change them again. Add yourself to manage_access, " +
      "or let the administrator set them.",
  }),
};

export const credentialErrors = {
  ...withStatus(400, { CREDENTIAL_INVALID: ({ problem }: { problem: string }) => problem }),
  ...withStatus(404, {
    CREDENTIAL_NOT_FOUND: () =>
      "There is no credential with this id. `rimrock token list` shows the ids.",
  }),
  ...withStatus(409, {
    TOO_MANY_CREDENTIALS: ({ most }: { most: number }) =>
      `A cluster holds at most ${most} tokens and passwords. Revoke some.`,
    NO_SIGNING_KEY: () => "This deployment has no root secret. Set RIMROCK_SECRET first.",
  }),
  ...withStatus(503, {
    RELAYS_UNREACHED: () =>
      "The change is stored, and new calls are refused. But a relay has not confirmed it, so " +
      "streams to agents may still be open. The master keeps trying.",
  }),
};

/** A machine asks for more than its join token or its key allows. */
export const claimErrors = withStatus(403, {
  JOIN_TOKEN_SPENT: () => "The join token has no uses left. Make a new one.",
  NAME_FIXED: ({ name, allowed }: { name: string; allowed: string }) =>
    `The machine is named '${name}', but its credentials are for '${allowed}'. Set its name ` +
    "with --hostname (the installer's --name). To rename a joined machine, revoke its key first.",
  ATTRIBUTE_FIXED: ({ name, fixed }: { name: string; fixed: string }) =>
    `The join token fixes the attributes '${fixed}'. Leave '${name}' out of --attributes.`,
  AGENT_ID_TAKEN: ({ agentId }: { agentId: string }) =>
    `These credentials are not those of agent ${agentId}. If its machine has lost its key, ` +
    "revoke that key (see `rimrock token list`); otherwise start with an empty work directory.",
});

/** Agents act on these codes. */
export const machineErrors = {
  ...claimErrors,
  ...withStatus(401, {
    CHALLENGE: () => "Sign this challenge with the machine's key.",
    KEY_UNKNOWN: () => "The key has not joined this cluster, or was revoked. Use a join token.",
  }),
};

export const directoryErrors = {
  ...withStatus(502, {
    MASTERS_UNINFORMED: (count: number) =>
      `The change is stored and holds within 30 s, but ${count} of the masters did not answer: ` +
      "their audit may lack it, and their open streams may last until their tokens expire.",
  }),
  ...withStatus(400, { ENTRY_INVALID: (problem: string) => problem }),
  ...withStatus(404, {
    CLUSTER_NOT_FOUND: (name: string) =>
      `There is no cluster '${name}'. \`rimrock cluster list\` shows the names.`,
    ISSUER_NOT_FOUND: (name: string) =>
      `There is no issuer '${name}'. \`rimrock issuer list\` shows the names.`,
  }),
  ...withStatus(409, {
    CLUSTER_EXISTS: (name: string) => `The cluster '${name}' exists already.`,
    DELETION_UNFINISHED: (name: string) =>
      `The deletion of '${name}' is not finished. Run \`rimrock cluster delete ${name}\` again.`,
    HOST_TAKEN: (host: string, cluster: string) =>
      `The host name ${host} leads to the cluster '${cluster}'. Remove it there first.`,
    DIRECTORY_FULL: (bytes: number) =>
      `Clusters, host names and issuers may take ${bytes} bytes together. Remove some.`,
  }),
};
