/**
 * Puts the proxy's address into responses, since clients connect to the master that they are told
 * of. An agent's `hostname` and `pid` stay: frameworks reach their own tasks by those.
 */

import type { Messages } from "../../../../worker/protocol/descriptors.ts";
import { ANSWER_BYTES, ANSWER_JSON, REQUEST_PROTOBUF } from "../../../../worker/protocol/limits.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import type { Event } from "../../../../worker/protocol/v1/scheduler.ts";
import { decodeJsonWithin, encodeJson } from "../../../../worker/protocol/wire/json.ts";
import { decodeProtobufWithin, encodeProtobuf } from "../../../../worker/protocol/wire/protobuf.ts";
import { encodeRecord } from "../../../../worker/protocol/wire/record-io.ts";
import { agentPath } from "../../../../worker/sdk/operator.ts";
import { RecordChunks } from "../../../dev/front-door/records.ts";

export interface OwnAddress {
  readonly ip: string;
  readonly port: number;
}

type Pieces = AsyncIterable<Uint8Array>;
/** Each piece that it yields becomes one HTTP chunk. */
type Rewriter = (body: Pieces) => AsyncGenerator<Uint8Array>;

const EVENT = "mesos.v1.scheduler.Event";
const RESPONSE = "mesos.v1.master.Response";
const PROTOBUF_LIMITS = { ...REQUEST_PROTOBUF, length: ANSWER_BYTES, values: ANSWER_JSON.values };
/** A longer response of the operator API is not that of GET_MASTER. */
const GET_MASTER_BYTES = 4_096;
const NAMES_MASTER =
  /^(?:\/c\/[^/]+)?(?:\/master|\/marathon|\/chronos)?\/(?:state|state-summary|(?:v2\/)?leader|v2\/info)\/?$/;
/** The master's own fields come before this one. */
const AGENTS_KEY = '"slaves":';

/** Undefined if the response passes as it is. `path` is the client's; `headers` are lowercase. */
export function rewriterFor(
  path: string,
  headers: ReadonlyMap<string, string>,
  own: OwnAddress,
): Rewriter | undefined {
  const type = headers.get("message-content-type") ?? headers.get("content-type") ?? "";
  const isJson = !type.includes("protobuf");
  if (headers.has("mesos-stream-id"))
    return recordsWith((bytes) => edited(EVENT, bytes, isJson, (it) => ownEvent(it, own)));
  if (NAMES_MASTER.test(path) && type.includes("json")) return (body) => withOwnHead(body, own);
  if (!/\/api\/v1\/?$/.test(path)) return undefined;
  if (!headers.has("content-length")) return recordsWith((bytes) => bytes);
  if (Number(headers.get("content-length")) > GET_MASTER_BYTES) return undefined;
  return async function* (body) {
    const pieces: Uint8Array[] = [];
    for await (const piece of body) pieces.push(piece);
    yield edited(RESPONSE, Buffer.concat(pieces), isJson, ({ get_master, ...rest }) => {
      const master_info = ownMaster(get_master?.master_info, own);
      return master_info && { ...rest, get_master: { ...get_master, master_info } };
    });
  };
}

/** Yields each RecordIO record whole. Other bodies pass as they are. */
function recordsWith(edit: (content: Buffer) => Uint8Array): Rewriter {
  return async function* (body) {
    const records = new RecordChunks(ANSWER_BYTES);
    for await (const piece of body) {
      for (const record of records.push(Buffer.from(piece))) {
        const content = record.subarray(record.indexOf("\n") + 1);
        const result = edit(content);
        yield result === content ? record : encodeRecord(result);
      }
    }
    yield* records.end();
  };
}

/** Returns `bytes` itself if they are no such message, or `edit` returns undefined. */
function edited<N extends typeof EVENT | typeof RESPONSE>(
  name: N,
  bytes: Buffer,
  isJson: boolean,
  edit: (message: Messages[N]) => Messages[N] | undefined,
): Uint8Array {
  const decoded = isJson
    ? decodeJsonWithin(name, bytes.toString(), ANSWER_JSON)
    : decodeProtobufWithin(name, bytes, PROTOBUF_LIMITS);
  const message = decoded.ok ? edit(decoded.value) : undefined;
  if (message === undefined) return bytes;
  return isJson ? Buffer.from(encodeJson(name, message)) : encodeProtobuf(name, message);
}

function ownEvent(event: Event, own: OwnAddress): Event | undefined {
  const { subscribed, offers, inverse_offers: inverse } = event;
  const withUrl = <T extends mesos.Offer | mesos.InverseOffer>(offer: T): T => {
    // Clients append the API's path themselves.
    const path = agentPath(offer.agent_id?.value ?? "").replace(/\/api\/v1$/, "");
    return { ...offer, url: { scheme: "http", address: { hostname: own.ip, ...own }, path } };
  };
  const master_info = ownMaster(subscribed?.master_info, own);
  if (subscribed && master_info) return { ...event, subscribed: { ...subscribed, master_info } };
  if (offers?.offers)
    return { ...event, offers: { ...offers, offers: offers.offers.map(withUrl) } };
  if (!inverse?.inverse_offers) return undefined;
  return { ...event, inverse_offers: { inverse_offers: inverse.inverse_offers.map(withUrl) } };
}

function ownMaster(
  info: mesos.MasterInfo | undefined,
  { ip, port }: OwnAddress,
): mesos.MasterInfo | undefined {
  // Mesos packs the address with its first byte lowest.
  const packed = Buffer.from(ip.split(".").map(Number)).readUInt32LE();
  const address = { hostname: ip, ip, port };
  return info && { ...info, ip: packed, port, hostname: ip, pid: `master@${ip}:${port}`, address };
}

/** Edits the text, because parsing it would change large numbers, and need all of it in memory. */
async function* withOwnHead(body: Pieces, { ip, port }: OwnAddress): AsyncGenerator<Uint8Array> {
  const replaced = (head: Buffer): Buffer =>
    Buffer.from(
      head
        .toString()
        .replace(/"(pid|leader|master)":"(master@)?[^"]*:\d+"/g, `"$1":"$2${ip}:${port}"`)
        .replace(/"hostname":"[^"]*"/g, `"hostname":"${ip}"`)
        .replace(/"mesos_leader_ui_url":"[^"]*"/, `"mesos_leader_ui_url":"http://${ip}:${port}/"`)
        .replace(/"https?_port":\d+/, `"http_port":${port}`)
        .replace(/"port":\d+/g, `"port":${port}`),
    );
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const piece of body) {
    if (head === undefined) {
      yield piece;
      continue;
    }
    head = Buffer.concat([head, piece]);
    const end: number = head.indexOf(AGENTS_KEY);
    if (end < 0) continue;
    yield Buffer.concat([replaced(head.subarray(0, end)), head.subarray(end)]);
    head = undefined;
  }
  if (head !== undefined) yield replaced(head);
}
