/**
 * Signs browsers in. The cookie holds the credential itself, sealed, so a session has exactly its
 * rights and ends with it. With an issuer it holds a `SignOn` instead.
 */

import { calculatePKCECodeChallenge } from "oauth4webapi";
import { admissionErrors, entranceErrors } from "../../api/access-errors.ts";
import type { Answer, ErrorAnswer } from "../../api/answer.ts";
import type { IssuerEntry } from "../../api/issuer-entry.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { PUBLIC } from "../../api/permission.ts";
import type { Checked } from "../../api/request.ts";
import { sessionErrors } from "../../api/session-errors.ts";
import { beginFlow, finishFlow } from "../../auth/code-flow.ts";
import { type Envelopes, openEnvelope, sealEnvelope } from "../../auth/envelopes.ts";
import { isSafeUrl } from "../../auth/issuers.ts";
import { messageOf, ProviderRefusal } from "../../auth/provider-errors.ts";
import type { SignOn } from "../../auth/sign-on.ts";
import { browserIssuers } from "../../directory/listing.ts";
import { err, ok } from "../../std/result.ts";
import type { EdgeContext } from "../context.ts";
import { Cookies } from "../cookies.ts";
import {
  type ContextOf,
  EMPTY,
  type Handlers,
  NO_STORE,
  type Outcome,
  type Reply,
  reply,
} from "../handler.ts";
import { logRequest } from "../request-log.ts";
import { isCrossSite, type Shown, shownBy, shownIn } from "../shown.ts";
import { issuerNamed, refreshSignOn, revokeSignOn, signOnOf } from "../sign-on.ts";
import { targetOf } from "../target.ts";

export const sessionRoutes = {
  "POST /session/code": fromOwnPage(issueCode),
  "POST /session/refresh": fromOwnPage(refresh),
  "POST /session/token": fromOwnPage(issueToken),
  "GET /session/begin": fromOwnPage(begin),
  "GET /session/callback": finish,
  "GET /session": async (context) =>
    reply(context, { issuers: (await issuersOf(context)).map(({ name }) => name) }),
  "POST /session": fromOwnPage(signIn),
  "DELETE /session": fromOwnPage(signOut),
} satisfies Partial<Handlers>;

/** Browsers drop a larger cookie silently. */
const COOKIE_LENGTH = 4_096;

function fromOwnPage<C extends EdgeContext, T>(
  route: (context: C) => Promise<T>,
): (context: C) => Promise<T> | ErrorAnswer {
  return (context) => {
    if (isCrossSite(context.req.raw.headers, context.req.url)) return entranceErrors.CROSS_SITE();
    return context.var.keys.hasSecret ? route(context) : sessionErrors.NO_SESSIONS();
  };
}

function cookiesOf({ var: { keys, entry }, req }: EdgeContext): Cookies {
  return new Cookies(keys, entry.id, req.raw);
}

/** Takes credentials in `Authorization`, or a code of `rimrock ui` in `Rimrock-Code`. */
async function signIn(context: EdgeContext): Promise<Outcome<undefined>> {
  const { keys, entry } = context.var;
  const code = context.req.header("Rimrock-Code");
  if (code === undefined) return await openSession(context, shownIn(context.req.raw.headers));
  const credential = await openEnvelope(keys, { scope: entry.id, purpose: "code" }, code);
  return credential
    ? await openSession(context, shownBy(credential))
    : sessionErrors.CODE_EXPIRED();
}

async function signOut(context: EdgeContext): Promise<Outcome<undefined>> {
  const cookies = cookiesOf(context);
  const bearer = await bearerSignOn(context);
  const signOn = bearer ?? (await cookies.read("signOn"));
  const revoked = signOn && (await revokeSignOn(context, signOn));
  // A browser must lose its cookie even without the provider. A token has only the revocation.
  if (bearer && revoked?.ok === false) return revoked.error;
  return { ...EMPTY, headers: { "Set-Cookie": await cookies.header("session") } };
}

async function refresh(context: EdgeContext): Promise<Outcome<undefined>> {
  const old = await cookiesOf(context).read("signOn");
  if (old === undefined) return sessionErrors.NO_SIGN_ON();
  const next = await refreshSignOn(context, old);
  if (next.ok) {
    const headers = next.value === old ? {} : await signOnHeaders(context, next.value);
    return { ...EMPTY, headers };
  }
  const { error } = next;
  if (error.status !== 401) return error;
  const ended = { ...old, staleMs: 0, refreshToken: undefined, ended: error.body };
  return { ...error, headers: { ...error.headers, ...(await signOnHeaders(context, ended)) } };
}

async function signOnHeaders(context: EdgeContext, signOn: SignOn): Promise<Answer["headers"]> {
  const cookies = cookiesOf(context);
  let cookie = await cookies.header("signOn", signOn);
  if (cookie.length > COOKIE_LENGTH) {
    logRequest(
      context,
      "error",
      `a refresh token of the identity provider ${signOn.issuer} is too large for a cookie ` +
        `(${signOn.refreshToken?.length} bytes), so the session ends when its ID token expires`,
    );
    cookie = await cookies.header("signOn", { ...signOn, refreshToken: undefined });
  }
  return { ...NO_STORE, "Set-Cookie": cookie };
}

/** Never reads the cookie: a page must not carry a session off. */
async function issueToken(
  context: ContextOf<"POST /session/token">,
): Promise<Reply<"POST /session/token">> {
  const { keys, entry } = context.var;
  const old = (await handedOver(context)) ?? (await bearerSignOn(context));
  if (old === undefined)
    return sessionErrors.SESSION_ENDED("it has expired, or is for another cluster. Sign in again");
  const next = await refreshSignOn(context, old);
  if (!next.ok) return next.error;
  const token = await sealEnvelope(keys, { scope: entry.id, purpose: "signOn" }, next.value);
  const refresh_in = Math.max(0, Math.ceil((next.value.staleMs - Date.now()) / 1_000));
  return reply(context, { token, refresh_in }, NO_STORE);
}

async function bearerSignOn({
  var: { keys, entry },
  req,
}: EdgeContext): Promise<SignOn | undefined> {
  const token = shownIn(req.raw.headers)?.secret.reveal();
  return token
    ? await openEnvelope(keys, { scope: entry.id, purpose: "signOn" }, token)
    : undefined;
}

/** The code has passed through the browser's history, so it is of no use without the verifier. */
async function handedOver({ var: { keys, entry }, req }: EdgeContext): Promise<SignOn | undefined> {
  const [code, verifier] = [req.header("Rimrock-Code"), req.header("Rimrock-Verifier")];
  if (!code || !verifier) return undefined;
  const opened = await openEnvelope(keys, { scope: entry.id, purpose: "handover" }, code);
  return opened?.challenge === (await calculatePKCECodeChallenge(verifier))
    ? opened.signOn
    : undefined;
}

/** Only for credentials that were sent on purpose: a page must not carry a session off. */
async function issueCode(
  context: ContextOf<"POST /session/code">,
): Promise<Reply<"POST /session/code">> {
  const { keys, entry } = context.var;
  const { headers } = context.req.raw;
  const credential = await checked(
    context,
    headers.has("Sec-Fetch-Site") ? undefined : shownIn(headers),
  );
  if (!credential.ok) return credential.error;
  const code = await sealEnvelope(keys, { scope: entry.id, purpose: "code" }, credential.value);
  return reply(context, { code });
}

async function openSession(
  context: EdgeContext,
  shown: Shown | undefined,
): Promise<Outcome<undefined>> {
  const credential = await checked(context, shown);
  if (!credential.ok) return credential.error;
  const cookie = await cookiesOf(context).header("session", credential.value);
  return cookie.length > COOKIE_LENGTH
    ? sessionErrors.SESSION_TOO_LARGE()
    : { ...EMPTY, headers: { ...NO_STORE, "Set-Cookie": cookie } };
}

async function checked(
  context: EdgeContext,
  shown: Shown | undefined,
): Promise<Checked<Envelopes["session"]>> {
  if (shown === undefined) return err(admissionErrors.CREDENTIALS_MISSING());
  const {
    authenticator,
    cluster: { master },
    entry,
    principal,
  } = context.var;
  const verified = await authenticator.verify({
    shown,
    cluster: { ...entry, master },
    source: principal.source,
  });
  if (!verified.ok) return verified;
  const refusal = await master.authorize(
    { ...principal, ...verified.value.identity },
    "SIGN_IN",
    PUBLIC,
  );
  if (refusal === undefined)
    return ok({ secret: shown.secret.reveal(), principal: shown.principal });
  verified.value.forget();
  return err(refusedCall(refusal));
}

async function issuersOf({
  var: { directory, entry },
}: EdgeContext): Promise<readonly IssuerEntry[]> {
  return (await directory.find((listing) => browserIssuers(listing, entry.name))) ?? [];
}

async function begin(context: EdgeContext): Promise<Answer> {
  const { issuer: name, to = "", port, challenge = "" } = context.req.query();
  const command = port === undefined ? undefined : { port: Number(port), challenge };
  if (command && !(/^[1-9]\d* [\w-]{43}$/.test(`${port} ${challenge}`) && command.port < 65_536))
    return sessionErrors.HANDOVER_INVALID();
  const issuer = (await issuersOf(context)).find((each) => each.name === name);
  if (issuer === undefined) return sessionErrors.NO_BROWSER_ISSUER();
  const begun = await atProvider(
    issuer,
    beginFlow(issuer, {
      callback: callbackOf(context),
      to: /^[a-z]*(?:[/?][!-~]{0,1500})?$/.test(to) ? to : "",
    }),
  );
  if (!begun.ok) return command ? toCommand(command, { error: begun.error.body }) : begun.error;
  const cookie = await cookiesOf(context).header("flow", { ...begun.value.flow, command });
  return redirect(begun.value.url, { "Set-Cookie": cookie });
}

async function finish(context: EdgeContext): Promise<Answer> {
  const flow = await cookiesOf(context).read("flow");
  if (flow === undefined) return sessionErrors.FLOW_EXPIRED();
  const signOn = await signOnAfter(context, flow);
  const { command } = flow;
  if (!signOn.ok) return command ? toCommand(command, { error: signOn.error.body }) : signOn.error;
  if (command) {
    const { keys, entry } = context.var;
    const handover = { signOn: signOn.value, challenge: command.challenge };
    const code = await sealEnvelope(keys, { scope: entry.id, purpose: "handover" }, handover);
    return toCommand(command, { code });
  }
  const home = new URL("../ui/", callbackOf(context)).href;
  const { href } = new URL(home + flow.to);
  const headers = await signOnHeaders(context, signOn.value);
  return (headers["Set-Cookie"] ?? "").length > COOKIE_LENGTH
    ? sessionErrors.SESSION_TOO_LARGE()
    : redirect(href.startsWith(home) ? href : home, headers);
}

async function signOnAfter(
  context: EdgeContext,
  flow: Envelopes["flow"],
): Promise<Checked<SignOn>> {
  const found = await issuerNamed(context, flow.issuer);
  if (found === undefined) return err(sessionErrors.NO_BROWSER_ISSUER());
  const step = { flow, callback: callbackOf(context), answer: new URL(context.req.url) };
  const tokens = await atProvider(found.issuer, finishFlow(context.var.keys, found.issuer, step));
  if (!tokens.ok) return tokens;
  const admitted = await checked(context, { secret: tokens.value.idToken, isAmbient: false });
  return admitted.ok ? await signOnOf(found, tokens.value) : admitted;
}

function atProvider<T>({ name }: IssuerEntry, step: Promise<T>): Promise<Checked<T>> {
  return step.then(ok, (error: unknown) =>
    err(
      error instanceof ProviderRefusal
        ? sessionErrors.FLOW_FAILED(name, error.message)
        : sessionErrors.PROVIDER_UNAVAILABLE(name, messageOf(error)),
    ),
  );
}

function callbackOf({ req: { url } }: EdgeContext): string {
  const callback = new URL(`${targetOf(url).prefix}/session/callback`, url);
  // Sessions work only over HTTPS or on loopback, so a proxy in front has ended the TLS.
  if (!isSafeUrl(url)) callback.protocol = "https:";
  return callback.href;
}

function toCommand(
  { port, challenge }: NonNullable<Envelopes["flow"]["command"]>,
  result: { code: string } | { error: string },
): Answer {
  return redirect(`http://127.0.0.1:${port}/${challenge}?${new URLSearchParams(result)}`);
}

function redirect(Location: string, headers: Answer["headers"] = {}): Answer {
  return { status: 303, body: "", headers: { ...NO_STORE, ...headers, Location } };
}
