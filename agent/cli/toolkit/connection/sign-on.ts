/** Logs in through a browser and an identity provider, and keeps that login's token fresh. */

import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { LIFETIME_SECONDS } from "../../../../worker/auth/envelopes.ts";
import { withAccess } from "../../../../worker/sdk/credentials.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { Operator } from "../../../../worker/sdk/operator.ts";
import { pathOf } from "../../../../worker/sdk/paths.ts";
import { abortable, type RequestMaker, type Transport } from "../../../../worker/sdk/transport.ts";
import { readTextFile } from "../../../options/text-files.ts";
import { errnoOf } from "../../../system/files.ts";
import { writeWholeFile } from "../../../system/whole-file.ts";
import { type CommandContext, fail } from "../command.ts";
import { printable } from "../terminal/print.ts";
import { openBrowser } from "./browser.ts";
import type { StoredContext } from "./contexts.ts";

type Place = Pick<StoredContext, "url" | "headers">;

/** Longer than the edge waits for the provider, or a rotated refresh token would be lost. */
const CALL_TIMEOUT_MS = 45_000;
/** The holder of an older lock has died, even if another process has its ID now. */
const LOCK_STALE_MS = 60_000;
const LOCK_POLL_MS = 20;
const RENEWAL_POLL_MS = 10_000;

/** Returns the session's token. Source: RFC 8252, section 7.3, on loopback redirects. */
export async function signOnInBrowser(
  context: CommandContext,
  { issuer, transport, ...place }: Place & { issuer: string; transport: Transport },
): Promise<string> {
  const { issuers } = await sessionsAt(transport, place).issuers();
  if (!issuers.includes(issuer))
    fail(
      `this cluster has no identity provider "${issuer}" for browser sign-in; ` +
        (issuers.length > 0
          ? `use one of: ${issuers.join(", ")}`
          : "see: rimrock issuer set --help"),
    );
  const verifier = randomBytes(32).toString("base64url");
  const challenge = createHash("sha256").update(verifier).digest("base64url");
  const server = createServer();
  const result = new Promise<URLSearchParams>((resolve) => {
    server.on("request", ({ url = "" }, response) => {
      if (!url.startsWith(`/${challenge}?`)) return void response.writeHead(404).end();
      const query = new URLSearchParams(url.slice(url.indexOf("?")));
      response.setHeader("Content-Type", "text/plain; charset=utf-8");
      response.end(
        query.get("error") ?? "Signed in to Rimrock. Close this tab, and return to the terminal.",
      );
      response.once("close", () => resolve(query));
    });
  });
  try {
    await once(server.listen(0, "127.0.0.1"), "listening");
    // A TCP server's address is never a string.
    const { port } = server.address() as AddressInfo;
    const url = place.url + pathOf("GET /session/begin", { issuer, port, challenge });
    context.terminal.err(`Sign in with ${issuer} in a browser on this machine:\n${url}\n`);
    await openBrowser(context, url);
    const query = await abortable(result, AbortSignal.timeout(LIFETIME_SECONDS.flow * 1_000)).catch(
      () => fail("the sign-in was not finished within 10 minutes; run the command again"),
    );
    const code = query.get("code") ?? fail(printable(query.get("error") ?? "the sign-in failed"));
    const headers = { ...place.headers, "Rimrock-Code": code, "Rimrock-Verifier": verifier };
    return (await sessionsAt(transport, { ...place, headers }).token()).token;
  } finally {
    server.close().closeAllConnections();
  }
}

/** Sends the token in `file`, and replaces it first if the cluster says that it is stale. */
export function withSignOn(
  transport: Transport,
  place: Place & Pick<StoredContext, "issuer">,
  file: string,
): RequestMaker {
  let current = { token: "", untilMs: 0 };
  let refreshing: Promise<void> | undefined;
  const refresh = async (): Promise<void> => {
    const { token, refresh_in } = await sessionsAt(transport, place, tokenIn(file))
      .token()
      .catch((error: unknown) => {
        if (!SchedulerError.is(error, "UNAUTHENTICATED")) throw error;
        const message = `${error.message} To sign in, run: rimrock login ${place.url} --issuer ${place.issuer}`;
        throw new SchedulerError("UNAUTHENTICATED", message, { status: 401 });
      });
    writeWholeFile(file, token, `${file}.${process.pid}`);
    current = { token, untilMs: Date.now() + refresh_in * 1_000 };
  };
  const { url: master, headers } = place;
  const sender = withAccess(transport, {
    master,
    headers,
    credentials: { token: () => current.token },
  });
  const keepOpen = streamKeeper(async (id) => {
    await new Operator({ master, transport: signed }).askAgent(id, { type: "GET_HEALTH" });
    return current.untilMs;
  });
  const signed: RequestMaker = {
    newRequest: sender.newRequest,
    send: async (request, signal) => {
      if (Date.now() >= current.untilMs) {
        refreshing ??= locked(file, refresh).finally(() => {
          refreshing = undefined;
        });
        await abortable(refreshing, signal);
      }
      const { untilMs } = current;
      const response = await sender.send(request, signal);
      const agentId = streamingAgent(request, response);
      if (agentId) keepOpen(agentId, untilMs);
      // The login rules may have changed.
      if (response.status === 401) current = { ...current, untilMs: 0 };
      return response;
    },
  };
  return signed;
}

/** For a shell or a volume's archive. Logs, events and port forwards reconnect by themselves. */
function streamingAgent({ url, headers }: Request, response: Response): string | null {
  const [, id] = /\/agent\/([^/?]+)\/api\//.exec(url) ?? [];
  const isShell = id !== undefined && headers.get("Accept") === "application/recordio";
  return isShell ? decodeURIComponent(id) : response.headers.get("Rimrock-Agent");
}

/**
 * A stream from an agent ends with its token, unless the session calls that agent with a newer one.
 * The result takes the agent of a stream. `staleMs`, like the result of `call`, is its token's end.
 */
function streamKeeper(
  call: (agentId: string) => Promise<number>,
): (agentId: string, staleMs: number) => void {
  const due = new Map<string, number>();
  const renew = async (id: string): Promise<void> => {
    try {
      if (Date.now() >= (due.get(id) ?? 0)) due.set(id, await call(id));
    } catch (error) {
      // If the failure lasts, the stream itself reports its end.
      if (!SchedulerError.is(error) || !error.retryable) return void due.delete(id);
    }
    setTimeout(renew, RENEWAL_POLL_MS, id).unref();
  };
  return (id, staleMs) => {
    if (!due.has(id)) setTimeout(renew, RENEWAL_POLL_MS, id).unref();
    due.set(id, staleMs);
  };
}

/** Has the provider revoke the refresh token. */
export function signOff(transport: Transport, place: Place, file: string): Promise<void> {
  return locked(file, () => sessionsAt(transport, place, tokenIn(file)).signOut());
}

function sessionsAt(
  transport: Transport,
  { url, headers }: Place,
  token?: string,
): Operator["sessions"] {
  const credentials = token === undefined ? undefined : { token };
  const options = { master: url, transport, headers, credentials, callTimeoutMs: CALL_TIMEOUT_MS };
  return new Operator(options).sessions;
}

function tokenIn(file: string): string {
  const text = readTextFile(file);
  if (text.ok) return text.value;
  throw new SchedulerError("UNAUTHENTICATED", `${file}: ${text.error}; run "rimrock login" again`);
}

/** Commands run in parallel, but a provider may accept a refresh token only once. */
async function locked(file: string, change: () => Promise<void>): Promise<void> {
  const lock = `${file}.lock`;
  const release = (): void => rmSync(lock, { force: true });
  for (;;) {
    try {
      writeFileSync(lock, String(process.pid), { flag: "wx" });
      break;
    } catch (error) {
      if (errnoOf(error) !== "EEXIST")
        throw new SchedulerError("INVALID_CALL", `cannot create ${lock} (${errnoOf(error)})`);
    }
    if (isAbandoned(lock)) release();
    else await sleep(LOCK_POLL_MS);
  }
  try {
    await change();
  } finally {
    release();
  }
}

function isAbandoned(lock: string): boolean {
  const sinceMs = statSync(lock, { throwIfNoEntry: false })?.mtimeMs;
  const holder = readTextFile(lock);
  if (sinceMs === undefined || !holder.ok) return false;
  try {
    // It is empty for a moment after its creation.
    if (holder.value !== "") process.kill(Number(holder.value), 0);
  } catch (error) {
    if (errnoOf(error) === "ESRCH") return true;
  }
  return performance.timeOrigin + performance.now() - sinceMs > LOCK_STALE_MS;
}
