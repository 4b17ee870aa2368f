/** `--dns`: serves the names of services. */

import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { finderOf, type Sources } from "./finder.ts";
import { listenForDns } from "./server.ts";

export function serveDns(address: Address, sources: Sources) {
  return listenForDns(address, finderOf(sources), sources.log);
}
