/** Answers one DNS message, as the authority for `mesos`. */

import { randomInt } from "node:crypto";
import * as dns from "dns-packet";
import { prng } from "../../worker/std/prng.ts";
import type { Forward, Transport } from "./forwarder.ts";
import { type Find, lookUp, NAME_SERVER, type Records, ZONE } from "./zone.ts";

/** A change takes up to a second to arrive, and by default an instance drains for only two. */
const TTL_SECONDS = 0;
const HEADER_BYTES = 12;
/** RFC 1035's limits, and for EDNS the size that no path fragments. */
const BYTES_MAX = { UDP: 512, EDNS: 1_232, TCP: 65_535 };
const OPCODE_BITS = 0x7800;
const RESPONSE_BIT = 0x8000;
export const CODES = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5 };

const SOA: dns.Answer = {
  type: "SOA",
  name: ZONE,
  ttl: TTL_SECONDS,
  data: {
    mname: NAME_SERVER,
    rname: ZONE,
    serial: 1,
    refresh: 60,
    retry: 60,
    expire: 86_400,
    // Resolvers must not cache a missing name, which may work a moment later (RFC 2308).
    minimum: 0,
  },
};

const NS: dns.Answer = { type: "NS", name: ZONE, ttl: 60, data: NAME_SERVER };

type Reply = Pick<dns.Packet, "answers" | "authorities" | "additionals"> & {
  readonly flags: number;
};

/** Answering an answer could start a loop. */
function isQuery(bytes: Buffer): boolean {
  return bytes.length >= HEADER_BYTES && !(bytes.readUInt16BE(2) & RESPONSE_BIT);
}

/** The query as its own response, which is never larger. Undefined if it is not a query. */
export function refuseMessage(bytes: Buffer, code = CODES.REFUSED): Buffer | undefined {
  if (!isQuery(bytes)) return undefined;
  const response = Buffer.from(bytes);
  const echoed = bytes.readUInt16BE(2) & (OPCODE_BITS | dns.RECURSION_DESIRED);
  response.writeUInt16BE(RESPONSE_BIT | echoed | code, 2);
  return response;
}

/** Undefined if the bytes are not a query. Without `forward`, it refuses other domains. */
export async function answerMessage(
  bytes: Buffer,
  transport: Transport,
  find: Find,
  forward?: Forward,
): Promise<Buffer | undefined> {
  const question = forward && isQuery(bytes) ? decoded(bytes).questions?.[0] : undefined;
  const isLookup = question !== undefined && !(bytes.readUInt16BE(2) & OPCODE_BITS);
  // A zone transfer takes many messages.
  if (forward && isLookup && !isInZone(question.name) && !question.type.endsWith("XFR"))
    return (await forward(bytes, transport)) ?? refuseMessage(bytes, CODES.SERVFAIL);
  // Without this flag, nslookup asks the next server.
  const recursion = forward ? dns.RECURSION_AVAILABLE : 0;
  return await respond(bytes, transport, recursion, (asked) => replyTo(asked, find));
}

/** The response of a recursive server that has found `reply`. */
export function replyMessage(
  bytes: Buffer,
  transport: Transport,
  reply: Reply,
): Promise<Buffer | undefined> {
  return respond(bytes, transport, dns.RECURSION_AVAILABLE, async () => reply);
}

async function respond(
  bytes: Buffer,
  transport: Transport,
  recursion: number,
  replyFor: (question: dns.Question) => Promise<Reply>,
): Promise<Buffer | undefined> {
  if (!isQuery(bytes)) return undefined;
  const head = { type: "response", id: bytes.readUInt16BE(0) } as const;
  const echoed = bytes.readUInt16BE(2) & (OPCODE_BITS | dns.RECURSION_DESIRED);
  if (echoed & OPCODE_BITS) return dns.encode({ ...head, flags: echoed | CODES.NOTIMP });
  const { questions = [], additionals = [] } = decoded(bytes);
  const [question, second] = questions;
  // The library cannot write back a name that was not UTF-8.
  if (question === undefined || second !== undefined || question.name.includes("\ufffd"))
    return dns.encode({ ...head, flags: echoed | CODES.FORMERR });
  const edns = additionals.find((record) => record.type === "OPT");
  const reply = edns?.ednsVersion ? { flags: 0 } : await replyFor(question);
  const datagram = Math.max(BYTES_MAX.UDP, Math.min(edns?.udpPayloadSize ?? 0, BYTES_MAX.EDNS));
  const own = edns ? [ownEdns(edns)] : [];
  const frame = { ...head, questions, authorities: reply.authorities, additionals: own };
  const room = {
    bytes: (transport === "TCP" ? BYTES_MAX.TCP : datagram) - dns.encodingLength(frame),
  };
  const answers = takeFitting(reply.answers, room);
  // Over TCP a client has nothing larger to try, and a random thousand serve it well.
  const isCut = transport === "UDP" && room.bytes < 0;
  return dns.encode({
    ...frame,
    flags: echoed | recursion | reply.flags | (isCut ? dns.TRUNCATED_RESPONSE : 0),
    answers,
    additionals: [...takeFitting(reply.additionals, room), ...own],
  });
}

export function isInZone(name: string): boolean {
  return `.${name.toLowerCase()}`.endsWith(`.${ZONE}`);
}

export function decoded(bytes: Buffer): dns.Packet {
  try {
    return dns.decode(bytes);
  } catch {
    return {};
  }
}

/** The extended code 1 is BADVERS (RFC 6891, 6.1.3). */
function ownEdns(asked: dns.OptAnswer): dns.OptAnswer {
  const extendedRcode = asked.ednsVersion === 0 ? 0 : 1;
  return {
    ...asked,
    udpPayloadSize: BYTES_MAX.EDNS,
    extendedRcode,
    ednsVersion: 0,
    flags: 0,
    options: [],
  };
}

/** Leaves `room` negative if a record did not fit. */
function takeFitting(
  records: readonly dns.Answer[] | undefined,
  room: { bytes: number },
): dns.Answer[] {
  const taken: dns.Answer[] = [];
  for (const record of records ?? []) {
    room.bytes -= dns.encodingLength({ answers: [record] }) - HEADER_BYTES;
    if (room.bytes < 0) break;
    taken.push(record);
  }
  return taken;
}

async function replyTo(question: dns.Question, find: Find): Promise<Reply> {
  const name = question.name.toLowerCase();
  const isOurs = isInZone(name) && question.class === "IN";
  if (!isOurs || question.type.endsWith("XFR")) return { flags: CODES.REFUSED };
  const flags = dns.AUTHORITATIVE_ANSWER;
  if (name === ZONE && question.type === "SOA") return { flags, answers: [SOA] };
  if (name === ZONE && question.type === "NS") {
    const ips = find.serverIp ? [find.serverIp] : [];
    return { flags, answers: [NS], additionals: recordsOf(NAME_SERVER, { ips }) };
  }
  const found = await lookUp(name, find);
  if (!found.ok) return { flags: CODES.SERVFAIL };
  if (found.value === undefined) return { flags: flags | CODES.NXDOMAIN, authorities: [SOA] };
  const answers = recordsOf(question.name, found.value).filter(({ type }) =>
    ["ANY", type].includes(question.type),
  );
  if (answers.length === 0) {
    // Without any record, glibc would go on to ask the machine's resolver for the bare name.
    const { alias: data } = found.value;
    const alias = { type: "CNAME", name: question.name, ttl: TTL_SECONDS } as const;
    return { flags, answers: data ? [{ ...alias, data }] : [], authorities: [SOA] };
  }
  const hosts = new Map(found.value.targets?.map((target) => [target.name, target.ip]));
  return {
    flags,
    // Many clients use only the first record.
    answers: prng(randomInt(2 ** 31)).shuffle(answers),
    additionals: [...hosts].flatMap(([host, ip]) => (ip ? recordsOf(host, { ips: [ip] }) : [])),
  };
}

function recordsOf(name: string, { ips = [], targets = [], text }: Records): dns.Answer[] {
  const common = { name, ttl: TTL_SECONDS };
  return [
    ...ips.map((data): dns.Answer => ({ ...common, type: "A", data })),
    ...(text === undefined ? [] : [{ ...common, type: "TXT" as const, data: text }]),
    ...targets.map(
      ({ name: target, port }): dns.Answer => ({
        ...common,
        type: "SRV",
        data: { weight: 1, port, target },
      }),
    ),
  ];
}
