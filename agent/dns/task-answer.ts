/**
 * Answers a task's query.
 *
 * 1. The cluster alone answers for the names of a service, whether or not it runs.
 * 2. The machine's resolver gets all other names, including those of a Mesos-DNS server.
 * 3. A service's task has only its group's search domain, and the agent searches the machine's
 *    domains for it. After an empty answer, the task's resolver would go on to those, where a
 *    wildcard record would lead it to a foreign address.
 */

import { randomUUID } from "node:crypto";
import * as dns from "dns-packet";
import type { Recent } from "../../worker/std/recent.ts";
import { ok } from "../../worker/std/result.ts";
import type { Forward, Transport } from "./forwarder.ts";
import { answerMessage, CODES, decoded, isInZone, replyMessage } from "./message.ts";
import { readShortName, typedNameOf } from "./search-domain.ts";
import { type Find, isSharedName, serviceOf } from "./zone.ts";

/** Leaves time for the machine's second server. It also ends the wait for a query that loops. */
const PATIENCE_MS = 1_500;
/** How long a change of the endpoints may take to reach the agent. */
const PUSH_MS = 1_000;
const SEARCHED_SERVICE = /\.marathon(?:\.slave)?\.mesos\.(.+)$/;

/** The resolver that the task would use without the agent. */
export interface Upstream {
  readonly forward: Forward;
  readonly search: readonly string[];
  /** Whether `forward` answers from /etc/hosts, which precedes every search domain. */
  readonly isListed?: (name: string) => boolean;
  /** The short names that have proved to be hosts' and not services'. */
  readonly hosts?: Recent<string, "HOST" | "WILDCARD">;
}

export async function answerTask(
  bytes: Buffer,
  transport: Transport,
  find: Find,
  upstream: Upstream,
): Promise<Buffer | undefined> {
  const question = decoded(bytes).questions?.[0];
  const name = question?.name.toLowerCase() ?? "";
  // Jobs and runs search the machine's domains themselves, also for a service's full name.
  if (isSearched(name, upstream))
    return await replyMessage(bytes, transport, { flags: CODES.NXDOMAIN });
  const own = await answerMessage(bytes, transport, find, upstream.forward);
  if (own === undefined || question === undefined || !isInZone(name)) return own;
  const code = codeOf(own);
  const typed = typedNameOf(name);
  const isMissing = code === CODES.NXDOMAIN || code === CODES.SERVFAIL;
  if (typed !== undefined && (isMissing || code === CODES.NOERROR)) {
    const reply = await hostReply({ question, typed, transport, find, upstream });
    if (reply !== undefined) return await replyMessage(bytes, transport, reply);
    return isMissing ? await answerMessage(bytes, transport, find, upstream.forward) : own;
  }
  if (!isMissing && !(code === CODES.NOERROR && isSharedName(name))) return own;
  // The service may only lack that member or port.
  const service = code === CODES.NXDOMAIN ? await serviceOf(name, find) : ok(undefined);
  if (service.ok && service.value) return own;
  const theirs = await briefly(upstream.forward(bytes, transport));
  return theirs && codeOf(theirs) === CODES.NOERROR && (isMissing || hasRecords(theirs))
    ? theirs
    : own;
}

function isSearched(name: string, { search }: Upstream): boolean {
  return search.map(plainDomain).includes(SEARCHED_SERVICE.exec(name)?.[1] ?? "");
}

function plainDomain(domain: string): string {
  return domain.toLowerCase().replace(/\.$/, "");
}

interface Search {
  readonly question: dns.Question;
  /** Without the group's search domain. */
  readonly typed: string;
  readonly transport: Transport;
  readonly find: Find;
  readonly upstream: Upstream;
}

interface Searched {
  readonly flags: number;
  readonly answers?: dns.Answer[];
  /** Set if a host was found. Also true if the machine's resolver does not say. */
  readonly isWildcard?: () => Promise<boolean>;
}

/** For a name in a group's search domain. Undefined: the cluster answers. */
async function hostReply(search: Search): Promise<Searched | undefined> {
  const { question, find, upstream } = search;
  const name = question.name.toLowerCase();
  const short = readShortName(name);
  const service = await serviceOf(name, find);
  if (service.ok && service.value) {
    if (short?.isOwn(service.value)) return undefined;
    // Otherwise any team could take the clients of the host `ldap` with a service of that name.
    const host = await briefly(searchMachine(search));
    if (host?.flags === CODES.NXDOMAIN) upstream.hosts?.delete(name);
    if (host?.answers && upstream.hosts?.get(name) === "HOST") return host;
    if (host?.isWildcard && (await briefly(host.isWildcard())) === false) {
      upstream.hosts?.set(name, "HOST");
      return host;
    }
    const isUnanswered = host === undefined || host.flags === CODES.SERVFAIL;
    return isUnanswered && upstream.hosts?.get(name) === "HOST"
      ? { flags: CODES.SERVFAIL }
      : undefined;
  }
  const host = await searchMachine(search);
  if (short === undefined || (service.ok && upstream.hosts?.get(name))) return host;
  const isWildcard = await host.isWildcard?.();
  if (isWildcard) {
    if (!service.ok) return { flags: CODES.SERVFAIL };
    // The service may have been deployed together with the task that asks.
    await new Promise((resolve) => setTimeout(resolve, PUSH_MS));
    const later = await serviceOf(name, find);
    if (!later.ok || later.value) return undefined;
  }
  if (service.ok && host.answers) upstream.hosts?.set(name, isWildcard ? "WILDCARD" : "HOST");
  return host;
}

/** Makes the name an alias of the first one in the machine's domains that has records. */
async function searchMachine({
  question,
  typed,
  transport,
  find,
  upstream,
}: Search): Promise<Searched> {
  const { forward, search, isListed } = upstream;
  const ask = (name: string, type: dns.RecordType): Promise<Buffer | undefined> => {
    const query = dns.encode({ flags: dns.RECURSION_DESIRED, questions: [{ type, name }] });
    // A machine may search `marathon.mesos`.
    return answerTask(query, transport, find, { forward, search: [] });
  };
  const suffixes = isListed?.(typed) ? [""] : search.map((domain) => `.${plainDomain(domain)}`);
  let flags = CODES.NXDOMAIN;
  for (const suffix of /\.marathon(?:\.slave)?\.mesos$/.test(typed) ? [] : suffixes) {
    const data = typed + suffix;
    const response = await ask(data, question.type);
    if (hasFailed(response)) flags = CODES.SERVFAIL;
    if (response === undefined || codeOf(response) !== CODES.NOERROR) continue;
    // A and AAAA are asked separately, and both must end at the same host.
    const other = question.type === "A" ? "AAAA" : "A";
    if (!hasRecords(response) && !hasRecords(await ask(data, other))) continue;
    const alias: dns.Answer = { type: "CNAME", name: question.name, ttl: 0, data };
    return {
      flags: response.readUInt16BE(2) & dns.TRUNCATED_RESPONSE,
      answers: [alias, ...(decoded(response).answers ?? [])],
      isWildcard: async () => {
        if (suffix === "") return false;
        const any = await ask(randomUUID() + suffix, hasRecords(response) ? question.type : other);
        return hasFailed(any) || hasRecords(any);
      },
    };
  }
  return { flags };
}

function briefly<T>(work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, PATIENCE_MS, undefined);
    void work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

function hasFailed(response: Buffer | undefined): boolean {
  return response === undefined || codeOf(response) === CODES.SERVFAIL;
}

function codeOf(response: Buffer): number {
  return response.readUInt8(3) & 0xf;
}

function hasRecords(response: Buffer | undefined): boolean {
  if (response === undefined) return false;
  return response.readUInt16BE(6) > 0 || (response.readUInt16BE(2) & dns.TRUNCATED_RESPONSE) !== 0;
}
