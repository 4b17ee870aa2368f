/**
 * Answers a task's query so that the agent hides nothing that the machine's resolver knows, such as
 * the names of a Mesos-DNS server, or a host with the same short name as a service.
 */

import * as dns from "dns-packet";
import { ok } from "../../worker/std/result.ts";
import type { Forward, Transport } from "./forwarder.ts";
import { answerMessage, CODES, decoded, isInZone } from "./message.ts";
import { isInSearchDomain, readShortName } from "./search-domain.ts";
import { type Find, isSharedName } from "./zone.ts";

/** Leaves time for the machine's second server. It also ends the wait for a query that loops. */
const PATIENCE_MS = 1_500;

/** The resolver that the task would use without the agent. */
export interface Upstream {
  readonly forward: Forward;
  readonly search: readonly string[];
}

export async function answerTask(
  bytes: Buffer,
  transport: Transport,
  find: Find,
  upstream: Upstream,
): Promise<Buffer | undefined> {
  const name = decoded(bytes).questions?.[0]?.name.toLowerCase() ?? "";
  const own = await answerMessage(bytes, transport, find, upstream.forward);
  if (own === undefined || !isInZone(name)) return own;
  const code = codeOf(own);
  if (isInSearchDomain(name)) {
    // After SERVFAIL, musl would not try the machine's search domains.
    const goesOn = code === CODES.SERVFAIL || (code === 0 && (await isHost(name, upstream)));
    return goesOn ? await answerMessage(bytes, transport, findNothing, upstream.forward) : own;
  }
  const isMissing = code === CODES.NXDOMAIN || code === CODES.SERVFAIL;
  if (!isMissing && !(code === 0 && isSharedName(name))) return own;
  const theirs = await askBriefly(upstream, bytes, transport);
  return theirs && (isMissing || hasRecords(theirs)) ? theirs : own;
}

const findNothing: Find = async () => ok(undefined);

/** Whether the short name has an address in one of the machine's search domains. */
async function isHost(name: string, upstream: Upstream): Promise<boolean> {
  const typed = readShortName(name)?.typed;
  const asked = upstream.search.map(async (domain) => {
    const questions: dns.Question[] = [{ type: "A", name: `${typed}.${domain}` }];
    const query = dns.encode({ flags: dns.RECURSION_DESIRED, questions });
    const response = await askBriefly(upstream, query, "UDP");
    return response !== undefined && hasRecords(response);
  });
  return (await Promise.all(asked)).includes(true);
}

/** Undefined unless the name exists there. */
async function askBriefly(
  { forward }: Upstream,
  query: Buffer,
  transport: Transport,
): Promise<Buffer | undefined> {
  const response = await new Promise<Buffer | undefined>((resolve) => {
    const timer = setTimeout(resolve, PATIENCE_MS, undefined);
    void forward(query, transport)
      .then(resolve)
      .finally(() => clearTimeout(timer));
  });
  return response && codeOf(response) === 0 ? response : undefined;
}

function codeOf(response: Buffer): number {
  return response.readUInt8(3) & 0xf;
}

function hasRecords(response: Buffer): boolean {
  return response.readUInt16BE(6) > 0 || (response.readUInt16BE(2) & dns.TRUNCATED_RESPONSE) !== 0;
}
