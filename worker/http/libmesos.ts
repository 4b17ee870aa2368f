/** Tells the log and `status` of clients that link libmesos. */

import { type Answer, PLAIN_TEXT } from "../api/answer.ts";
import { LIBMESOS_ADVICE, LIBMESOS_HEADER, LIBMESOS_REPORT_MS } from "../protocol/libmesos.ts";
import { sentenceOf } from "../protocol/records/problems.ts";
import { TokenBuckets } from "../std/token-buckets.ts";
import type { EdgeContext } from "./context.ts";
import type { Entrance } from "./entrance.ts";
import { logRequest } from "./request-log.ts";

const TEXT = `${sentenceOf("framework.libmesos", {})}. ${LIBMESOS_ADVICE}.`;

export class LibmesosNotices {
  readonly #entrance: Entrance;
  readonly #rate = new TokenBuckets({ perSecond: 1_000 / LIBMESOS_REPORT_MS, burst: 1 });

  constructor(entrance: Entrance) {
    this.#entrance = entrance;
  }

  /** Undefined for any other request. */
  async note(context: EdgeContext): Promise<Answer | undefined> {
    const { req } = context;
    if (req.method !== "POST" || req.header(LIBMESOS_HEADER) === undefined) return undefined;
    const answer = { status: 404, headers: { "Content-Type": PLAIN_TEXT }, body: TEXT } as const;
    // libmesos sends no credentials, but `rimrock proxy` adds them.
    const realm = req.header("Authorization") === undefined ? "OWN_PROOF" : "frameworks";
    await this.#entrance.serve(context, realm, async ({ var: { entry, cluster, nowMs } }) => {
      if (this.#rate.waitSeconds(entry.id, nowMs) > 0) return answer;
      this.#rate.spend(entry.id, nowMs);
      const source = req.header("CF-Connecting-IP");
      logRequest(context, "warn", source ? `${TEXT} It called from ${source}.` : TEXT);
      // Only a client that could register a framework reaches everyone's `status`.
      if (realm === "frameworks" || this.#entrance.isOpen("frameworks"))
        await cluster.master.libmesosCalled();
      return answer;
    });
    return answer;
  }
}
