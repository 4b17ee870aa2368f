/** The administrator's endpoints for issuers. A client secret goes no further than the edge. */

import { credentialErrors, directoryErrors } from "../../api/access-errors.ts";
import type { IssuerEntry } from "../../api/issuer-entry.ts";
import { openClientSecret, sealClientSecret } from "../../auth/client-secrets.ts";
import { randomHex } from "../../auth/keys.ts";
import { withEmailDefaults } from "../../auth/login-rules.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { changeDirectory } from "../change-directory.ts";
import type { EdgeContext } from "../context.ts";
import { type Handlers, type Outcome, readName, reply, withBody } from "../handler.ts";

export const issuerRoutes = {
  "GET /issuers": async (context) => {
    const { issuers } = await context.var.directory.fresh();
    return reply(context, {
      issuers: issuers.map(({ clientSecret, registration: _, ...issuer }) => ({
        ...issuer,
        has_client_secret: clientSecret && true,
      })),
    });
  },
  "PUT /issuers": withBody(putIssuer),
  "DELETE /issuers/:name": (context) =>
    changeDirectory(context, { type: "REMOVE_ISSUER", name: readName(context, "name") }),
} satisfies Partial<Handlers>;

/** Without `client_secret`, the same client keeps its secret. An empty one removes it. */
async function putIssuer(
  context: EdgeContext,
  { client_secret, has_client_secret: _, ...given }: rimrock.Issuer,
): Promise<Outcome<undefined>> {
  const { keys, directory } = context.var;
  const old = (await directory.fresh()).issuers.find(
    ({ name, issuer }) => name === given.name && issuer === given.issuer,
  );
  const isKept = client_secret === undefined && old?.audience === given.audience;
  let clientSecret: IssuerEntry["clientSecret"] = isKept ? old?.clientSecret : undefined;
  if (client_secret) {
    if (!keys.hasSecret) return credentialErrors.NO_SIGNING_KEY();
    // RFC 6749, appendix A.2.
    if (!/^[ -~]{1,1024}$/.test(client_secret))
      return directoryErrors.ENTRY_INVALID(
        "A client secret must be one line of at most 1,024 printable ASCII characters.",
      );
    if (!given.browser)
      return directoryErrors.ENTRY_INVALID(
        "Only browser sign-in uses a client secret. Add --browser, or omit the secret.",
      );
    const sealed = await sealClientSecret(keys, given, new TextEncoder().encode(client_secret));
    clientSecret = { sealed, setMs: Date.now() };
  }
  const rules = withEmailDefaults(given, old?.rules ?? []);
  const registration = old ? old.registration : randomHex(8);
  const issuer = { ...given, rules, clientSecret, registration };
  return await changeDirectory(context, { type: "SET_ISSUER", issuer });
}

/** Moves the client secrets to the newest root secret. `unopened` has names of issuers. */
export async function resealIssuers({
  var: { keys, directory },
}: EdgeContext): Promise<Required<Pick<rimrock.Resealed, "resealed" | "unopened">>> {
  let resealed = 0;
  const unopened: string[] = [];
  for (const issuer of (await directory.fresh()).issuers) {
    if (issuer.clientSecret === undefined) continue;
    const opened = await openClientSecret(keys, issuer);
    if (opened === undefined) unopened.push(issuer.name);
    else if (!opened.isCurrent) {
      const sealed = await sealClientSecret(keys, issuer, opened.value);
      const replaces = issuer.clientSecret.sealed;
      const changed = await directory.change({ type: "RESEAL_ISSUER", sealed, replaces });
      if (changed.ok) resealed++;
    }
  }
  return { resealed, unopened };
}
