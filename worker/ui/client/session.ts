/** Who is signed in. */

import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { SchedulerError } from "../../sdk/error.ts";
import { pathOf } from "../../sdk/paths.ts";
import { get } from "./api.ts";
import { PREFIX } from "./links.ts";
import { link, restartLive } from "./live.ts";
import { errorOf, unauthenticated } from "./read.ts";
import { request, SESSION_ENDED, withSessionLock } from "./request.ts";
import { Store } from "./store.ts";

export type Session =
  | { readonly state: "UNKNOWN" }
  | { readonly state: "IN"; readonly caller?: rimrock.Caller }
  | { readonly state: "OUT"; readonly why?: string };

export const session = new Store<Session>({ state: "UNKNOWN" });

export async function startSession(): Promise<void> {
  const [, code] = /^#code=(.+)$/.exec(location.hash) ?? [];
  if (code) history.replaceState(null, "", location.pathname + location.search);
  await check();
  if (code && mayUseCode())
    await signIn({ "Rimrock-Code": code }).catch((thrown: unknown) =>
      session.set({ state: "OUT", why: errorOf(thrown).message }),
    );
  addEventListener("hashchange", () => location.hash.startsWith("#code=") && location.reload());
  unauthenticated.subscribe(() => session.get().state === "IN" && void check());
  // The stream ends with its credential, and begins anew when another tab signs in.
  link.subscribe(
    () => (link.get().state === "LIVE" || session.get().state === "IN") && void check(),
  );
}

/** Another site may link here with a code for its own principal. */
function mayUseCode(): boolean {
  const now = session.get();
  const principal = now.state === "IN" && now.caller?.principal;
  return (
    !principal ||
    confirm(`You are signed in as ${principal}. Switch to the credentials in this link?`)
  );
}

let checking = Promise.resolve();

/** One after the other, so that an answer for earlier credentials never comes last. */
function check(): Promise<void> {
  checking = checking.then(askWhoIsIn);
  return checking;
}

async function askWhoIsIn(): Promise<void> {
  try {
    const caller = await get("GET /whoami", {}).catch(async (error: unknown) => {
      if (!SchedulerError.is(error, "UNAUTHENTICATED")) throw error;
      // The realm `readonly` may be open on its own.
      await get("GET /tasks", { limit: 1 });
      return { kind: "anonymous" };
    });
    session.set({ state: "IN", caller });
  } catch (error) {
    const { state } = session.get();
    if (state === "OUT") return;
    if (SchedulerError.is(error, "UNAUTHENTICATED")) {
      const usual = state === "IN" ? "Your session has ended." : undefined;
      session.set({ state: "OUT", why: error.cause === SESSION_ENDED ? error.message : usual });
    } else if (state === "UNKNOWN") session.set({ state: "IN" });
  }
}

export async function signIn(headers: Readonly<Record<string, string>>): Promise<void> {
  if (!isSecureContext)
    throw new Error(
      "Signing in requires HTTPS or localhost. Use an HTTPS address or an SSH tunnel.",
    );
  await withSessionLock(() =>
    request(PREFIX + pathOf("POST /session", {}), { method: "POST", headers }),
  );
  restartLive();
  await check();
  if (session.get().state === "OUT")
    throw new Error("The browser did not store the session cookie. Allow cookies for this site.");
}

export async function signOut(): Promise<void> {
  await withSessionLock(() =>
    request(PREFIX + pathOf("DELETE /session", {}), { method: "DELETE" }),
  );
  restartLive();
  await check();
}
