/** The control plane's records. It has one URL, so Mesos' leader and masters are the same. */

import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { errnoOf } from "../system/files.ts";

const FRESH_MS = 10_000;

export interface Leader {
  readonly url: URL;
  /** The IPv4 addresses of the URL's host. The error is a clause. */
  ips(): Promise<Result<readonly string[], string>>;
}

/** Resolves the host as the agent's own connections do, and keeps the last addresses it got. */
export function leaderOf(url: URL): Leader {
  const host = url.hostname.replace(/^\[|\]$/g, "");
  let known: readonly string[] | undefined;
  let latest: { readonly askedMs: number; readonly ips: ReturnType<Leader["ips"]> } | undefined;
  const resolve = async (): ReturnType<Leader["ips"]> => {
    try {
      const found = isIP(host) === 6 ? [] : await lookup(host, { all: true, family: 4 });
      known = [...new Set(found.map(({ address }) => address))];
      return ok(known);
    } catch (cause) {
      return err(errnoOf(cause));
    }
  };
  return {
    url,
    async ips() {
      const nowMs = performance.now();
      if (latest === undefined || nowMs - latest.askedMs > FRESH_MS)
        latest = { askedMs: nowMs, ips: resolve() };
      return known === undefined ? await latest.ips : ok(known);
    },
  };
}
