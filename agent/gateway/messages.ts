/**
 * What the agent and the gateway send each other. They may be of different releases: add only
 * optional fields, or raise `VERSION`, which makes an agent restart the gateway and lose requests.
 */

import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import type { DownSubnets } from "../../worker/protocol/link/peers.ts";
import type { Address, PortKey } from "../../worker/protocol/services/endpoints.ts";
import type { Result } from "../../worker/std/result.ts";
import type { ProcessIdentity } from "../containerizer/supervisor/records.ts";
import type { DnsRole, TaskSettings } from "../dns/task-server.ts";
import type { Trust } from "../host/http/trusted-proxies.ts";
import type { TableChange } from "../router/table.ts";
import type { TrafficSample } from "../router/traffic.ts";
import { ignoreErrors } from "../system/files.ts";

export const VERSION = 1;

export type Role = "router" | DnsRole | PortKey;

export function isPortKey(role: string): role is PortKey {
  return role.includes("/");
}

export interface Settings extends TaskSettings {
  readonly master?: string;
  readonly hasLocalNames?: boolean;
  readonly trust?: Trust;
  /** The services came from the control plane, and not from the stored copy. */
  readonly isCurrent?: boolean;
  readonly down?: DownSubnets;
  /** The agent's program, which uninstalling removes. */
  readonly agentFile?: string;
  /** For `--die-with-parent`. The identity is absent if the agent cannot see its parent. */
  readonly parent?: { readonly identity?: ProcessIdentity } | false;
}

/** What it leaves out stays as it is. */
export interface Update {
  readonly type: "UPDATE";
  readonly settings: Settings;
  readonly services?: { readonly change: TableChange; readonly isWhole: boolean } | undefined;
  /** Asks for `traffic` in the reply. */
  readonly takesTraffic?: true;
}

export type Request =
  | Update
  /** Without an address, it stops listening. */
  | { readonly type: "LISTEN"; readonly role: Role; readonly address: Address | undefined }
  | { readonly type: "HAND_OVER"; readonly argv: readonly [string, ...string[]] };

export interface Status {
  /** Identifies the resolv.conf files that rely on this gateway or its predecessors. */
  readonly mark: string;
  readonly hasCopy: boolean;
  /** Absent: its release cannot publish ports. */
  readonly published?: readonly PortKey[];
  readonly metrics: Record<string, number>;
  /** By service ID: the requests since it was last asked for. */
  readonly traffic?: Readonly<Record<string, TrafficSample>>;
  readonly addresses: { readonly [R in Role]?: Address };
}

export type Reply = Result<Status, string>;

export type AgentRequest =
  | { readonly type: "FIND"; readonly label: string }
  | { readonly type: "LOG"; readonly line: string };

/** Undefined: the other side is gone. */
export type Call<Q, R> = (request: Q) => Promise<R | undefined>;

/** Calls in both directions over one connection, as lines of JSON. */
export function callsOver<Q, R, Incoming>(
  socket: Socket,
  serve: Call<Incoming, unknown>,
): Call<Q, R> {
  const pending = new Map<number, (reply: R | undefined) => void>();
  let lastId = 0;
  const send = (message: object): void => void socket.write(`${JSON.stringify(message)}\n`);
  const lines = createInterface({ input: socket }).on("error", () => {});
  lines.on("line", async (line) => {
    // The last line of a killed process may be incomplete.
    const { id, request, reply } = ignoreErrors(() => JSON.parse(line)) ?? {};
    if (request !== undefined) return send({ id, reply: await serve(request) });
    pending.get(id)?.(reply);
    pending.delete(id);
  });
  socket.on("error", () => {});
  socket.once("close", () => {
    for (const resolve of pending.values()) resolve(undefined);
  });
  return (request) =>
    new Promise((resolve) => {
      if (socket.destroyed) return resolve(undefined);
      pending.set(++lastId, resolve);
      send({ id: lastId, request });
    });
}
