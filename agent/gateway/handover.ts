/**
 * Passes the listening sockets to a new process. Both processes accept on them until the new one
 * has all, so no client is refused, and a successor that fails to start changes nothing.
 */

import { spawn } from "node:child_process";
import type { Socket as UdpSocket } from "node:dgram";
import type { Server } from "node:net";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Counts, Name } from "../router/counts.ts";
import { errnoOf } from "../system/files.ts";
import type { Role, Status, Update } from "./messages.ts";

const START_MS = 10_000;

export type Handle = Server | UdpSocket;

export type ToSuccessor =
  | { readonly type: "STATE"; readonly status: Status; readonly update: Update }
  | { readonly type: "SOCKET"; readonly role: Role; readonly address: Address }
  /** For what the predecessor serves after STATE. */
  | { readonly type: "COUNT"; readonly name: Name }
  | { readonly type: "END" };

/** The successor passes updates on, because connections that drain still need current routes. */
export type ToPredecessor =
  | { readonly type: "STARTED" | "SERVING" }
  | { readonly type: "FAILED"; readonly why: string }
  | Update;

export type Parcel = readonly [ToSuccessor, Handle?];

/** Returns the function that ends the updates. The error is a clause. */
export function handOver(
  [node, ...argv]: readonly [string, ...string[]],
  parcels: readonly Parcel[],
  counts: Counts,
  onUpdate: (update: Update) => void,
): Promise<Result<() => void, string>> {
  return new Promise<Result<() => void, string>>((resolve) => {
    const child = spawn(node, argv, {
      cwd: "/",
      detached: true,
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    });
    const waiting = [...parcels];
    counts.onAdd = (name) => waiting.push([{ type: "COUNT", name }]);
    const fail = (why: string): void => {
      clearTimeout(timer);
      counts.onAdd = undefined;
      child.kill("SIGKILL");
      resolve(err(why));
    };
    const timer = setTimeout(fail, START_MS, `it did not start within ${START_MS / 1_000} s`);
    child.on("error", (cause) => fail(errnoOf(cause)));
    child.once("exit", (code, signal) => fail(`it exited with ${signal ?? `status ${code}`}`));
    child.on("message", (message: ToPredecessor) => {
      if (message.type === "UPDATE") onUpdate(message);
      else if (message.type === "FAILED") fail(message.why);
      else if (message.type === "STARTED") {
        for (const [it, handle] of waiting) child.send(it, handle);
        counts.onAdd = (name) => child.send({ type: "COUNT", name }, () => {});
      } else {
        clearTimeout(timer);
        resolve(ok(() => void (child.connected && child.disconnect())));
      }
    });
  }).catch((cause) => err(errnoOf(cause)));
}
