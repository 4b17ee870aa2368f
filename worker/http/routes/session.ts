/**
 * Signs browsers in. The cookie holds the credential itself, sealed, so a session has exactly its
 * rights and ends with it.
 */

import { admissionErrors, entranceErrors } from "../../api/access-errors.ts";
import type { Answer, ErrorAnswer } from "../../api/answer.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { PUBLIC } from "../../api/permission.ts";
import type { Checked } from "../../api/request.ts";
import { sessionErrors } from "../../api/session-errors.ts";
import { beginFlow, finishFlow } from "../../auth/code-flow.ts";
import { type Envelopes, openEnvelope, sealEnvelope } from "../../auth/envelopes.ts";
import { isSafeUrl } from "../../auth/issuers.ts";
import { issuerFor } from "../../directory/listing.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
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
import { isCrossSite, type Shown, shownBy, shownIn } from "../shown.ts";
import { targetOf } from "../target.ts";

export const sessionRoutes = {
  "POST /session/code": fromOwnPage(issueCode),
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
  return { ...EMPTY, headers: { "Set-Cookie": await cookiesOf(context).header("session") } };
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
}: EdgeContext): Promise<readonly rimrock.Issuer[]> {
  const all = await directory.find(({ issuers }) => issuers);
  return (
    all?.filter((issuer) => issuer.browser && issuerFor(issuer, entry.name).rules?.length) ?? []
  );
}

function begin(context: EdgeContext): Promise<Answer> {
  const { issuer: name, to = "" } = context.req.query();
  return withIssuer(context, name, async (issuer, callback) => {
    const { url, flow } = await beginFlow(issuer, {
      callback,
      to: /^[a-z]*(?:[/?][!-~]{0,1500})?$/.test(to) ? to : "",
    });
    return {
      status: 303,
      body: "",
      headers: {
        ...NO_STORE,
        Location: url,
        "Set-Cookie": await cookiesOf(context).header("flow", flow),
      },
    };
  });
}

async function finish(context: EdgeContext): Promise<Answer> {
  const flow = await cookiesOf(context).read("flow");
  if (flow === undefined) return sessionErrors.FLOW_EXPIRED();
  return await withIssuer(context, flow.issuer, async (issuer, callback) => {
    const secret = await finishFlow(issuer, flow, { callback, answer: new URL(context.req.url) });
    const opened = await openSession(context, { secret, isAmbient: false });
    const home = new URL("../ui/", callback).href;
    const { href } = new URL(home + flow.to);
    const Location = href.startsWith(home) ? href : home;
    return opened.status === 200
      ? { ...opened, status: 303, headers: { ...opened.headers, Location } }
      : opened;
  });
}

async function withIssuer(
  context: EdgeContext,
  name: string | undefined,
  step: (issuer: rimrock.Issuer, callback: string) => Promise<Answer>,
): Promise<Answer> {
  const issuer = (await issuersOf(context)).find((each) => each.name === name);
  if (issuer === undefined) return sessionErrors.NO_BROWSER_ISSUER();
  const { url } = context.req;
  const callback = new URL(`${targetOf(url).prefix}/session/callback`, url);
  // Sessions work only over HTTPS or on loopback, so a proxy in front has ended the TLS.
  if (!isSafeUrl(url)) callback.protocol = "https:";
  return await step(issuer, callback.href).catch(({ message }: Error) =>
    sessionErrors.FLOW_FAILED(issuer.name, message),
  );
}
