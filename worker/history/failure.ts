/**
 * Says why a call to the database failed. Every reader of history gets these sentences, so they
 * never repeat the server's, which name hosts and users, and may quote rows.
 */

/** By SQLSTATE or its class, by the bridge's error code, or by HTTP status. */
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
  [/^HTTP 402$/, "has exceeded a quota of its Neon plan. Upgrade the plan, or wait for next month"],
  [/^HTTP 40[13]$/, "denied access. Check DATABASE_URL and the project's IP allow list"],
  [/^HTTP 413$/, "rejected a request as too large"],
  [/^HTTP 429$/, "is limiting the rate of requests"],
  [/^HTTP /, "responded with an error"],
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
  // Neon's driver keeps the SQLSTATE only for status 400, and has the status only in its message.
  const [, status] = /^Server error \(HTTP status (\d{3})\)/.exec(error.message) ?? [];
  if (status !== undefined) return `HTTP ${status}`;
  return "code" in error && typeof error.code === "string" ? error.code : "";
}
