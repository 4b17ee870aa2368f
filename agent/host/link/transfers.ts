/**
 * Passes the parts of executors' transfers to and from the control plane. Both directions are
 * streams, so a part takes only its sockets' buffers, and a stalled executor holds up no other.
 */

import { request as httpRequest, type IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import type { Readable } from "node:stream";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { agentHeaders, type ExtraHeaders } from "../../http-client/headers.ts";
import type { Outward } from "../../http-client/outward.ts";
import { errnoOf } from "../../system/files.ts";
import { type PostError, readAnswer, urlBelow } from "./poster.ts";
import type { TokenPoster } from "./token-poster.ts";

/** How long a part may make no progress. */
const IDLE_MS = 60_000;

export interface Transfer {
  readonly query: Readonly<Record<"role" | "id" | "part", string>>;
  /** Absent for a download. */
  readonly upload?: { readonly body: Readable; readonly length: string } | undefined;
  readonly signal: AbortSignal;
}

type Passed = Result<IncomingMessage, PostError>;

/** The caller must read the response, or abort the signal. Never throws. */
export type PassTransfer = (transfer: Transfer) => Promise<Passed>;

export function transfersThrough(
  link: { readonly master: URL; readonly outward: Outward; readonly headers: ExtraHeaders },
  poster: Pick<TokenPoster, "withFreshToken">,
): PassTransfer {
  const { master, outward } = link;
  const request = master.protocol === "https:" ? httpsRequest : httpRequest;
  const send = ({ query, upload, signal }: Transfer, token: string | undefined): Promise<Passed> =>
    new Promise((resolve) => {
      const url = urlBelow(master, `/agent-link/v1/transfer?${new URLSearchParams(query)}`);
      const headers = {
        ...agentHeaders(link.headers),
        ...(upload && { "content-length": upload.length }),
        ...(token && { authorization: `Bearer ${token}` }),
      };
      const [method, agent] = [upload ? "PUT" : "GET", outward.agentFor(master)];
      const sent = request(url, { method, agent, headers, signal, timeout: IDLE_MS });
      sent.once("response", async (response) => {
        const read = response.statusCode === 200 ? undefined : await readAnswer(response, master);
        resolve(read?.ok === false ? read : ok(response));
      });
      sent.once("timeout", () => sent.destroy(new Error("ETIMEDOUT")));
      sent.on("error", (cause) => resolve(err({ code: "UNREACHABLE", errno: errnoOf(cause) })));
      if (upload) upload.body.pipe(sent);
      else sent.end();
    });
  return (transfer) => {
    let last: Promise<Passed> | undefined;
    return poster.withFreshToken(IDLE_MS, ({ token }) => {
      // After a 401 the poster tries a new token, but the first attempt has used up the body.
      if (last === undefined || !transfer.upload) last = send(transfer, token?.reveal());
      return last;
    });
  };
}
