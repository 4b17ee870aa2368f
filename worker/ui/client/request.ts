/** One request to the control plane. The browser adds the session's cookie. */
import { explainBlock } from "../../protocol/cloudflare/cloudflare-blocks.ts";
import { codeOfStatus, SchedulerError } from "../../sdk/error.ts";
import { pathOf } from "../../sdk/paths.ts";

/** The cause of an error whose message says why a single sign-on session has ended. */
export const SESSION_ENDED = Symbol("session ended");

/** Longer than the edge waits for the provider, or the browser would miss a new cookie. */
const REFRESH_TIMEOUT_MS = 60_000;

/** Rejects with a `SchedulerError` whose message is the API's own sentence. */
export async function request(url: string, init: RequestInit): Promise<Response> {
  let response = await send(url, init);
  // A shared worker has no page whose address would name the cluster.
  const [prefix = ""] = /^\/c\/[^/]+/.exec(url) ?? [];
  // A request that gets 401 has done nothing, so it can be repeated.
  if (response.status === 401 && !url.startsWith(`${prefix}/session`) && (await refresh(prefix))) {
    void response.body?.cancel();
    response = await send(url, init);
  }
  if (response.ok) return response;
  throw await errorIn(response);
}

/**
 * Runs one change of the cookie at a time, across all tabs and workers. Two refreshes would use the
 * same refresh token, and a late one would undo a sign-out.
 */
export async function withSessionLock<T>(change: () => Promise<T>): Promise<T> {
  // Without HTTPS there are neither locks nor sessions.
  return isSecureContext
    ? await navigator.locks.request("rimrock-session", change)
    : await change();
}

let refreshing: Promise<boolean> | undefined;

/** Resolves with whether there is a single sign-on session, which is then up to date. */
export function refresh(prefix: string): Promise<boolean> {
  refreshing ??= withSessionLock(async () => {
    const response = await send(prefix + pathOf("POST /session/refresh", {}), {
      method: "POST",
      // The new cookie must arrive even if the tab closes.
      keepalive: true,
      signal: AbortSignal.timeout(REFRESH_TIMEOUT_MS),
    });
    if (response.status === 401) throw await errorIn(response, SESSION_ENDED);
    if (response.status === 429 || response.status >= 500) throw await errorIn(response);
    return response.ok;
  }).finally(() => {
    refreshing = undefined;
  });
  return refreshing;
}

function send(url: string, init: RequestInit): Promise<Response> {
  return fetch(url, { cache: "no-store", ...init }).catch((cause: unknown) => {
    throw new SchedulerError("UNAVAILABLE", "Cannot reach the master.", { cause });
  });
}

async function errorIn(response: Response, cause?: symbol): Promise<SchedulerError> {
  const { status } = response;
  const body = (await response.text().catch(() => "")).trim();
  const blocked = explainBlock({ status, mitigated: undefined, body });
  const sentence = blocked ? `${blocked}.` : body.slice(0, 1_000);
  return new SchedulerError(
    codeOfStatus(status, sentence),
    sentence || `The master responded with HTTP ${status}.`,
    { status, cause },
  );
}
