/** Why a caller is not admitted, and why credentials or the directory cannot be changed. */
import { failure, withStatus } from "./answer.ts";

/** The edge adds the challenge to a 401. */
export const admissionErrors = {
  ...withStatus(401, {
    CREDENTIALS_MISSING: () =>
      "Authentication required. Run `rimrock login URL`, or send a bearer token or HTTP " +
      "Basic credentials (principal and secret).",
    CREDENTIALS_WRONG: () =>
      "The credentials are not valid for this cluster. Check the token or password, and the " +
      "cluster's URL.",
    CREDENTIALS_EXPIRED: () => "The token has expired. Log in again with a new token.",
    CREDENTIALS_REVOKED: () =>
      "The credentials were revoked or replaced. Log in again with new credentials.",
  }),
  ...withStatus(
    503,
    {
      ISSUER_CHANGED: () =>
        "The login rules for your identity provider changed during this request, so it was not executed. Try again.",
    },
    { "Retry-After": "5" },
  ),
  OVER_LIMIT: ({ what, waitSeconds }: { what: string; waitSeconds: number }) =>
    failure(
      "OVER_LIMIT",
      429,
      `Rate limit exceeded: too many ${what}. Try again in ${waitSeconds} s.`,
      {
        "Retry-After": String(waitSeconds),
      },
    ),
};

/** Only the edge finds these. */
export const entranceErrors = {
  ...withStatus(401, {
    ISSUER_TOKEN_REFUSED: (why: string) => `The identity provider's token was rejected: ${why}.`,
  }),
  ...withStatus(403, {
    CROSS_SITE: () =>
      "Cross-site request denied: pages on other sites cannot use your browser's credentials " +
      "for this cluster.",
    PORT_INTERNAL: () => "This port is internal. Use the URL that 'rimrock start' printed.",
    CROSS_SITE_CHANGE: () =>
      "Cross-site request denied: pages on other sites must send a token to change this cluster.",
  }),
  ...withStatus(
    503,
    {
      ISSUER_UNREACHED: (issuer: string) =>
        `Could not fetch the signing keys of the identity provider ${issuer}. Try again, or ` +
        "see the master's log for the cause.",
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
      "These access lists would lock you out of changing them again. Add yourself to " +
      "manage_access, or ask the administrator to apply them.",
  }),
};

export const credentialErrors = {
  ...withStatus(400, { CREDENTIAL_INVALID: ({ problem }: { problem: string }) => problem }),
  ...withStatus(404, {
    CREDENTIAL_NOT_FOUND: () =>
      "There is no credential with this ID. Run `rimrock token list` to see the IDs.",
  }),
  ...withStatus(409, {
    TOO_MANY_CREDENTIALS: ({ most }: { most: number }) =>
      `The cluster has reached its limit of ${most} tokens and passwords. Revoke some with ` +
      "`rimrock token revoke`.",
    NO_SIGNING_KEY: () =>
      "This control plane has no root secret, which it needs for credentials and encryption. Set " +
      "RIMROCK_SECRET on the control plane first.",
  }),
  ...withStatus(503, {
    RELAYS_UNREACHED: () =>
      "The change is saved, and new requests with the affected credentials are denied. " +
      "However, existing connections to agents may still be open, because a relay (the part of " +
      "the control plane that holds them) has not confirmed the change. The master keeps " +
      "retrying automatically.",
  }),
};

/** A machine asks for more than its join token or its key allows. */
export const claimErrors = withStatus(403, {
  JOIN_TOKEN_SPENT: () =>
    "The join token has no uses left. Create another with `rimrock token create --kind join`.",
  NAME_FIXED: ({ name, allowed }: { name: string; allowed: string }) =>
    `This machine is named '${name}', but its credentials are for '${allowed}'. Set the name ` +
    "with --hostname (--name in the installer). To rename a machine that has already joined, " +
    "revoke its key first.",
  ATTRIBUTE_FIXED: ({ name, fixed }: { name: string; fixed: string }) =>
    `The join token already sets the attributes '${fixed}', and the agent cannot override ` +
    `them. Remove '${name}' from --attributes.`,
  AGENT_ID_TAKEN: ({ agentId }: { agentId: string }) =>
    `These credentials do not belong to agent ${agentId}. If that machine lost its key, ` +
    "revoke the old key (see `rimrock token list`). If that is already revoked, revoke the new " +
    "key too, and give the machine a new join token. Otherwise, start the agent with an empty " +
    "work directory.",
});

/** Agents act on these codes. */
export const machineErrors = {
  ...claimErrors,
  ...withStatus(401, {
    CHALLENGE: () => "Sign this challenge with the machine's key.",
    KEY_UNKNOWN: () =>
      "This machine's key is not registered with the cluster, or was revoked. Start the agent " +
      "with a join token (--join).",
  }),
};

export const directoryErrors = {
  ...withStatus(502, {
    MASTERS_UNINFORMED: (count: number) =>
      `The change is saved and takes effect within 30 s, but ${count} of the clusters could ` +
      "not be notified. Their audit logs may not show the change, and clients that are already " +
      "streaming from them may stay connected until their tokens expire.",
  }),
  ...withStatus(400, { ENTRY_INVALID: (problem: string) => problem }),
  ...withStatus(404, {
    CLUSTER_NOT_FOUND: (name: string) =>
      `There is no cluster '${name}'. Run \`rimrock cluster list\` to see the names.`,
    ISSUER_NOT_FOUND: (name: string) =>
      `There is no issuer '${name}'. Run \`rimrock issuer list\` to see the names.`,
  }),
  ...withStatus(409, {
    NOT_SCRATCH: (name: string) =>
      `The cluster '${name}' is not a scratch cluster, so it cannot be probed. Run ` +
      "`rimrock cluster check`, which creates one.",
    CLUSTER_EXISTS: (name: string) => `The cluster '${name}' already exists.`,
    DELETION_UNFINISHED: (name: string) =>
      `The deletion of '${name}' is not finished. Run \`rimrock cluster delete ${name}\` again.`,
    HOST_TAKEN: (host: string, cluster: string) =>
      `The hostname ${host} is already assigned to the cluster '${cluster}'. Remove it from ` +
      "that cluster first.",
    DIRECTORY_FULL: (bytes: number) =>
      "The settings of all clusters, hostnames and issuers would exceed the limit of " +
      `${bytes} bytes. Remove some first.`,
  }),
};
