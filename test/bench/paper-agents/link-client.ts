/** The HTTP client that all paper agents of a process share. */
import { Agent, type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import type { MessageName, Messages } from "../../../worker/protocol/descriptors.ts";
import { ANSWER_JSON } from "../../../worker/protocol/limits.ts";
import { decodeJson, decodeJsonWithin, encodeJson } from "../../../worker/protocol/wire/json.ts";

/** As long as a real agent waits. */
const TIMEOUT_MS = 30_000;

type LinkName<N = MessageName> = N extends `rimrock.link.${infer Name}` ? Name : never;

export class Refused extends Error {
  readonly code: string | undefined;

  constructor(status: number | undefined, body: string) {
    super(`status ${status}: ${body.trim().slice(0, 200)}`);
    const refusal = decodeJson("rimrock.link.ErrorResponse", body);
    this.code = refusal.ok ? refusal.value.code : undefined;
  }
}

export class LinkClient {
  failures = 0;
  lastFailure = "";
  readonly #base: string;
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: Number.POSITIVE_INFINITY });

  constructor(master: string) {
    this.#base = `${master.replace(/\/$/, "")}/agent-link/v1/`;
  }

  /** Throws `Refused`, or the error of the connection. */
  async post<Q extends LinkName, A extends LinkName>(
    path: string,
    requestName: Q,
    responseName: A,
    message: Messages[`rimrock.link.${Q}`],
  ): Promise<Messages[`rimrock.link.${A}`]> {
    try {
      const response = await this.#send(path, encodeJson(`rimrock.link.${requestName}`, message));
      const body = await text(response);
      const decoded = decodeJsonWithin(`rimrock.link.${responseName}`, body, ANSWER_JSON);
      if (response.statusCode === 200 && decoded.ok) return decoded.value;
      throw new Refused(response.statusCode, body);
    } catch (error) {
      this.failures++;
      this.lastFailure = String(error);
      throw error;
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  #send(path: string, body: string): Promise<IncomingMessage> {
    const headers = { "Content-Type": "application/json" };
    const options = { method: "POST", agent: this.#agent, headers, timeout: TIMEOUT_MS };
    return new Promise((resolve, reject) => {
      const sent = request(this.#base + path, options, resolve);
      sent.on("timeout", () => sent.destroy(new Error(`no response in ${TIMEOUT_MS} ms`)));
      sent.on("error", reject).end(body);
    });
  }
}
