/**
 * Says why a call to the database failed. Every reader of history gets these sentences, so they
 * never repeat the server's, which name hosts and users, and may quote rows.
 */

/** By SQLSTATE or its class, or by the bridge's error code. */
const reasons: readonly (readonly [RegExp, string])[] = [
  [
    /^(42P01|42703|3F000)$/,
    "does not have the tables that this release needs. Run `npm run history:migrate` or " +
      "`rimrock database migrate`",
  ],
  [/^28/, "rejected the user name or password. Correct DATABASE_URL"],
  [/^3D000$/, "does not exist. Create it, or correct DATABASE_URL"],
  [/^42501$/, "denied the user access to the schema rimrock"],
  [/^25006$/, "is read-only"],
  [/^53100$/, "is full. Add storage, or shorten RIMROCK_HISTORY_RETENTION"],
  [/^53/, "has run out of connections or memory"],
  [/^57014$/, "timed out"],
  [/CERT|TLS|SIGNATURE/, "has a certificate that is not trusted. Set sslrootcert in DATABASE_URL"],
  [/^(08|57P|E|$)/, "cannot be reached"],
];

export function describeFailure(error: unknown): string {
  const code = codeOf(error);
  const [, reason = "rejected a query; see the database's log for the cause"] =
    reasons.find(([codes]) => codes.test(code)) ?? [];
  return `The history database ${reason}${code && ` (${code})`}.`;
}

function codeOf(error: unknown): string {
  if (!(error instanceof Error)) return "";
  // A proxy that checks the password itself may send no SQLSTATE.
  if (error.message.includes("password authentication failed")) return "28P01";
  return "code" in error && typeof error.code === "string" ? error.code : "";
}
