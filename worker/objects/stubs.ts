/** Implements the ports of a cluster on the stubs of its objects. */

import type { BuiltInName } from "../api/built-ins.ts";
import { addressIn } from "../config/config.ts";
import type { Principal } from "../core/state/input.ts";
import { CLUSTER_DELETED, type KeeperPort } from "../ports/backup.ts";
import type { FrameworkPort, FrameworkRpc } from "../ports/built-in.ts";
import {
  type Applied,
  type CallRefusal,
  type Cluster,
  ClusterDeleted,
  type DirectoryPort,
  DiskFull,
  type EdgeInput,
  type MasterPort,
  ObjectOlder,
  ObjectUnreached,
  type RefusedRead,
  type RelayPort,
  type WholeDocument,
} from "../ports/ports.ts";
import {
  CALL_HEADER,
  CALL_REFUSAL_HEADER,
  type MasterRpc,
  NO_STREAM_HEADER,
  type ObjectRequest,
  type RelayObjectCall,
  type RelayRpc,
  SOCKET_HEADER,
  type SocketRequest,
  WHOLE_HEADER,
} from "../ports/rpc.ts";
import type { RelayId } from "../protocol/ids.ts";
import { cursorIn } from "../protocol/records/events.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import { encodeJson } from "../protocol/wire/json.ts";

/**
 * Serves streamed responses. RPC could return a stream too, but only with `fetch` does the object
 * learn that its client has gone.
 */
interface Fetchable {
  fetch(url: string, init: RequestInit): Promise<Response>;
}

type MasterStub = MasterRpc & KeeperPort & Fetchable;
type RelayStub = RelayRpc & Pick<RelayPort, "wipe"> & Fetchable;

/** A stub is broken after its first failed call, so each use gets a new one. */
export interface Stubs {
  master(): MasterStub;
  relay(relayId: RelayId): RelayStub;
  framework(name: BuiltInName): FrameworkRpc & Fetchable;
}

/** `hasAddress`: the deployment configures the address at which clients reach it. */
export function clusterOf(stubs: Stubs, { hasAddress }: { readonly hasAddress: boolean }): Cluster {
  const cluster = {
    master: masterPort(stubs),
    relay: (id: RelayId) => relayPort(stubs, id),
    framework: (name: BuiltInName) => frameworkPort(stubs, name),
  };
  if (hasAddress) return cluster;
  return { ...cluster, reachedAt: (url) => ({ ...cluster, master: masterPort(stubs, url) }) };
}

/** If `url` is given, answers name it as the master's address. */
function masterPort(stubs: Stubs, url?: string): MasterPort {
  const reader = (principal: Principal): Principal => {
    const address = url === undefined ? undefined : addressIn(url);
    return address === undefined ? principal : { ...principal, address };
  };
  const reached = <T>(use: (master: MasterStub) => Promise<T>): Promise<T> =>
    reach("master", () => use(stubs.master()));
  const post = <T>(request: ObjectRequest, read: (response: Response) => Promise<T>): Promise<T> =>
    reached((master) =>
      master.fetch(OBJECT_URL, { method: "POST", body: JSON.stringify(request) }).then(read),
    );
  return {
    apply: (principal, input) =>
      reached(async (master) => {
        if (input.type === "OWN_CALL") await assertServed(master, input.call);
        // Both came with the same release.
        if (input.type === "DIRECTORY_CHANGED") await assertServed(master, { type: "WHOAMI" });
        return await master[revokes(input) ? "applyEverywhere" : "apply"](principal, input);
      }),
    applyCalls: (...asked) => reached((master) => master.applyCalls(...asked)),
    admitMachine: (...asked) => reached((master) => master.admitMachine(...asked)),
    hasRelay: (relayId) => reached((master) => master.hasRelay(relayId)).catch(trueIfOlder),
    read: (principal, call) => reached((master) => master.read(reader(principal), call)),
    ask: (principal, call) =>
      reached(async (master) => {
        await assertServed(master, call);
        return await master.ask(principal, call);
      }),
    readLong: (principal, sent, encoding) => {
      const call = encodeJson("mesos.v1.master.Call", sent);
      return post({ type: "READ", principal: reader(principal), call, encoding }, readOf);
    },
    document: (principal, path, query) =>
      post({ type: "DOCUMENT", principal: reader(principal), path, query }, documentOf),
    setLoggingLevel: (...asked) => reached((master) => master.setLoggingLevel(...asked)),
    authorize: (...asked) => reached((master) => master.authorize(...asked)),
    admit: (...asked) => reached((master) => master.admit(...asked)),
    passwordOf: (...asked) => reached((master) => master.passwordOf(...asked)),
    passwords: (...asked) => reached((master) => master.passwords(...asked)),
    loginFailed: (...asked) => reached((master) => master.loginFailed(...asked)),
    readExport: (principal, call) => post({ type: "EXPORT", principal, call }, readOf),
    events: (principal, request) => post({ type: "EVENTS", principal, request }, readOf),
    query: (...asked) => reached((master) => master.query(...asked)),
    stage: (...asked) => reached((master) => master.stage(...asked)),
    renew: (...asked) => reached((master) => master.renew(...asked)),
    census: (...asked) => reached((master) => master.census(...asked)),
    wipe: () => reached((master) => master.wipe()),
    hungUp: (streamId) => reached((master) => master.hungUp(streamId)),
    agentRefused: (...asked) => reached((master) => master.agentRefused(...asked)),
    mayUpload: (...asked) => reached((master) => master.mayUpload(...asked)),
    sealedSecrets: (...asked) => reached((master) => master.sealedSecrets(...asked)),
    relayOf: (...asked) => reached((master) => master.relayOf(...asked)),
    subscribe: (principal, sent, encoding) => {
      const call = encodeJson("mesos.v1.scheduler.Call", sent);
      return post({ type: "SUBSCRIBE", principal: reader(principal), call, encoding }, streamOf);
    },
    subscribeOperator: (principal, encoding) =>
      post({ type: "OPERATOR_SUBSCRIBE", principal, encoding }, streamOf),
  };
}

function revokes(input: EdgeInput): boolean {
  if (input.type === "DIRECTORY_CHANGED") return input.issuer !== undefined;
  return input.type === "OWN_CALL" && ["REVOKE_TOKEN", "SET_PASSWORDS"].includes(input.call.type);
}

/** An older master cannot confirm its relays, and its agents must not be cut off. */
function trueIfOlder(error: unknown): true {
  if (error instanceof ObjectOlder) return true;
  throw error;
}

function relayPort(stubs: Stubs, relayId: RelayId): RelayPort {
  const reached = <T>(use: (relay: RelayStub) => Promise<T>): Promise<T> =>
    reach(relayId, () => use(stubs.relay(relayId)));
  return {
    openSocket: (id, grant) => {
      const asked: SocketRequest = { relayId: id, grant };
      const headers = {
        Upgrade: "websocket",
        [SOCKET_HEADER]: encodeURIComponent(JSON.stringify(asked)),
      };
      return reached((relay) => relay.fetch(OBJECT_URL, { headers }));
    },
    poll: (...asked) => reached((relay) => relay.poll(...asked)),
    report: (...asked) => reached((relay) => relay.report(...asked)),
    callReply: (...asked) => reached((relay) => relay.callReply(...asked)),
    callInput: (...asked) => reached((relay) => relay.callInput(...asked)),
    agentMetrics: (...asked) => reached((relay) => relay.agentMetrics(...asked)),
    callerHungUp: (...asked) => reached((relay) => relay.callerHungUp(...asked)),
    wipe: () => reached((relay) => relay.wipe()),
    call: (id, agentId, { proof, ...call }, body) =>
      reached(async (relay) => {
        const text = encodeJson("rimrock.link.Command.Call", { ...call, call_id: "" });
        const request = callRequest({ relayId: id, agentId, call: text, proof }, body);
        const response = await relay.fetch(OBJECT_URL, request);
        const refusal = response.headers.get(CALL_REFUSAL_HEADER);
        // The relay object sets it, to one of these.
        return refusal === null ? response : (refusal as CallRefusal);
      }),
  };
}

function frameworkPort(stubs: Stubs, name: BuiltInName): FrameworkPort {
  const stub = () => stubs.framework(name);
  return {
    request: (request, rest = new Uint8Array()) => {
      const head = new TextEncoder().encode(`${JSON.stringify(request)}\n`);
      const body = new Uint8Array(head.length + rest.length);
      body.set(head);
      body.set(rest, head.length);
      // A redirect is meant for the client; the stub would follow it into the object.
      return reach(name, () =>
        stub().fetch(OBJECT_URL, { method: "POST", body, redirect: "manual" }),
      );
    },
    stage: (line) => reach(name, () => stub().stage(line)),
    checkStaged: () => reach(name, () => stub().checkStaged()),
    renewed: (cause) => reach(name, () => stub().renewed(cause)),
    wipe: () => reach(name, () => stub().wipe()),
  };
}

export function directoryPort(stub: () => DirectoryPort): DirectoryPort {
  return {
    listing: () => reach("directory", () => stub().listing()),
    change: (change) => reach("directory", () => stub().change(change)),
    lifeOf: (...asked) => reach("directory", () => stub().lifeOf(...asked)),
    setLife: (...asked) => reach("directory", () => stub().setLife(...asked)),
    carry: (...asked) => reach("directory", () => stub().carry(...asked)),
    carried: (...asked) => reach("directory", () => stub().carried(...asked)),
    addRelay: (...asked) => reach("directory", () => stub().addRelay(...asked)),
    relaysOf: (...asked) => reach("directory", () => stub().relaysOf(...asked)),
    removeRelay: (...asked) => reach("directory", () => stub().removeRelay(...asked)),
  };
}

/** Objects return errors as values, so an exception means that the call or its answer was lost. */
async function reach<T>(name: string, use: () => Promise<T>): Promise<T> {
  try {
    return await use();
  } catch (error) {
    const message = `${name}: ${String(error)}`;
    throw new (failureClass(message))(message, { cause: error });
  }
}

/** RPC keeps only the message of an error. */
function failureClass(message: string): typeof ObjectUnreached {
  // A failed write aborts the object, and all its callers get SQLite's message.
  if (message.includes("SQLITE_FULL")) return DiskFull;
  if (message.includes(CLUSTER_DELETED)) return ClusterDeleted;
  return message.includes("does not implement the method") ? ObjectOlder : ObjectUnreached;
}

/** Calls of Rimrock's own that every released object knows. */
const ALWAYS_SERVED: ReadonlySet<rimrock.CallType> = new Set<rimrock.CallType>([
  ...(["WHY", "WHAT_IF", "GET_POLICY", "SET_POLICY"] as const),
  ...(["GET_PRIORITIES", "SET_PRIORITIES", "GET_AUDIT"] as const),
]);

/** Objects of the first release fail on calls that they do not know, and drop every stream. */
async function assertServed(master: MasterStub, { type }: rimrock.Call): Promise<void> {
  if (ALWAYS_SERVED.has(type) || (await master.serves(type))) return;
  throw new Error(`the object does not implement the method of ${type}`);
}

/** The host name is only a label: a stub sends every request to its object. */
const OBJECT_URL = "https://object/";

/** With a streamed body the call travels in a header. Such calls are short. */
function callRequest(asked: RelayObjectCall, body?: ReadableStream<Uint8Array>): RequestInit {
  const text = JSON.stringify(asked);
  if (body === undefined) return { method: "POST", body: text };
  return { method: "POST", body, headers: { [CALL_HEADER]: encodeURIComponent(text) } };
}

/** The master's object refuses with a `RefusedRead`. */
async function readOf(response: Response): Promise<Response | RefusedRead> {
  return response.status === 403 ? JSON.parse(await response.text()) : response;
}

async function streamOf(response: Response): Promise<Response | Applied> {
  return response.headers.has(NO_STREAM_HEADER) ? JSON.parse(await response.text()) : response;
}

async function documentOf(response: Response): Promise<Response | RefusedRead | WholeDocument> {
  if (!response.headers.has(WHOLE_HEADER)) return await readOf(response);
  return { document: await response.text(), cursor: cursorIn(response.headers) };
}
