/** How this machine reaches a PostgreSQL over its own protocol. */
import type { ClientConfig } from "pg";
import type { Secret } from "../../../worker/std/secret.ts";

const CONNECT_MS = 8_000;

/** Throws a sentence if the URL is not PostgreSQL's. */
export function connectionTo(url: Secret): ClientConfig {
  const text = url.reveal().trim();
  // The URL of a Unix socket has a user but no host.
  const parsable = text.replace("@/", "@socket/");
  if (!/^postgres(ql)?:\/\/[^#]*$/.test(text) || !URL.canParse(parsable)) {
    throw new Error(
      "DATABASE_URL must look like postgresql://USER:PASSWORD@HOST/DATABASE, with special characters percent-encoded",
    );
  }
  return {
    // `pg` verifies the certificate for both modes, but prints a long warning for the first.
    connectionString: text.includes("uselibpqcompat")
      ? text
      : text.replace("sslmode=require", "sslmode=verify-full"),
    connectionTimeoutMillis: CONNECT_MS,
    fallback_application_name: "rimrock",
    keepAlive: true,
  };
}

/** A host with several addresses fails with an error that has no message of its own. */
export function reasonOf(error: unknown): string {
  if (error instanceof AggregateError) return reasonOf(error.errors[0]);
  return error instanceof Error ? error.message : String(error);
}
