/** The administrator's token: where it is saved, and calls to the deployment with it. */
import { peekClaims } from "../../worker/auth/tokens.ts";
import { Secret } from "../../worker/std/secret.ts";
import { deploymentUrl } from "../cli/toolkit/connection/cluster-url.ts";
import {
  readContexts,
  type StoredContext,
  saveContext,
} from "../cli/toolkit/connection/contexts.ts";
import { givenHeaders, givenLogin, type Target } from "../cli/toolkit/connection/target.ts";
import { messageOf } from "./platform.ts";
import type { Ports } from "./ports.ts";

/** Replaces the token in the administrator's contexts at `urls`, or adds one for the first URL. */
export function saveToken(ports: Ports, urls: readonly string[], token: Secret): void {
  const known = contextsAt(ports, urls);
  const own = known.filter(isAdministrator).reverse();
  // Not the default name, or the next `rimrock login` would replace the token's only copy.
  const fresh = urls
    .slice(0, 1)
    .map((url) => ({ url, ...known[0], name: `admin@${new URL(url).host}` }));
  for (const { name, url, headers, ca } of own.length > 0 ? own : fresh) {
    try {
      const saved = saveContext(ports.environment, {
        name,
        url,
        headers,
        ca,
        token: token.reveal(),
      });
      ports.say(`Saved the token as the CLI context ${saved.name} in ${saved.path}`);
    } catch (error) {
      ports.warn(
        `The token was NOT saved: ${messageOf(error)}\nCopy the admin token from above, and log in with: npx rimrock login URL`,
      );
    }
  }
}

/** As in the `rimrock` command, variables win over contexts. Only `urls` get the credentials. */
export function administratorTarget(ports: Ports, urls: readonly string[]): Target {
  const { environment } = ports;
  const known = contextsAt(ports, urls);
  const {
    url = urls[0] ?? "",
    headers,
    ca,
    ...stored
  }: Partial<StoredContext> = known.find(isAdministrator) ?? known[0] ?? {};
  const asked = { master: { url, source: "flag" }, globals: { headers: [] }, environment } as const;
  return {
    ...(givenLogin(asked) ?? stored),
    url: deploymentUrl(url),
    headers: { ...headers, ...givenHeaders(asked) },
    ca: environment.RIMROCK_CA || ca,
  };
}

/** The contexts of this deployment, the current one first. */
export function contextsAt({ environment }: Ports, urls: readonly string[]) {
  const stored = readContexts(environment);
  // `saveToken` reports a damaged file.
  if (!stored.ok) return [];
  return stored.value.contexts
    .filter(({ url }) => urls.includes(deploymentUrl(url)))
    .map((context) => ({ ...context, isCurrent: context.name === stored.value.current }))
    .sort((a, b) => Number(b.isCurrent) - Number(a.isCurrent));
}

function isAdministrator({ token = "" }: StoredContext): boolean {
  return peekClaims(new Secret(token))?.kind === "admin";
}
