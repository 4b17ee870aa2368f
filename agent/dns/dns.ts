/** `--dns`: serves the names of services, which it reads with the machine's own token. */

import type { ResponseOf } from "../../worker/protocol/http/contract.ts";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { pathOf } from "../../worker/sdk/paths.ts";
import { err, ok } from "../../worker/std/result.ts";
import type { PostError, Poster } from "../shell/link/poster.ts";
import type { Log } from "../shell/log.ts";
import { Directory, type Found } from "./directory.ts";
import { listenForDns } from "./server.ts";

/** Resolvers give up after 5 s. */
const READ_TIMEOUT_MS = 4_000;

export function serveDns(address: Address, poster: Poster, log: Log) {
  const read = (label: string) => readEndpoints(poster, label);
  const directory = new Directory({ read, monotonicMs: () => performance.now(), log });
  return listenForDns(address, (label) => directory.find(label), log);
}

async function readEndpoints(poster: Poster, label: string): Promise<Found> {
  const path = pathOf("GET /services/endpoints", { name: label });
  const answer = await poster.post(path, "", { method: "GET", timeoutMs: READ_TIMEOUT_MS });
  if (!answer.ok) return err(describe(answer.error));
  try {
    const page: ResponseOf<"GET /services/endpoints"> = JSON.parse(answer.value);
    return ok(page.services[0]);
  } catch {
    return err("the response did not come from a Rimrock control plane");
  }
}

function describe(error: PostError): string {
  if (error.code === "STATUS") return `status ${error.status}`;
  return error.code === "REFUSED" ? error.why : error.errno;
}
