/** How a call's depth travels from one object to another. Earlier releases ignore it. */

import { type CallDepth, DEPTH_FROM_EDGE } from "./call-depth.ts";
import { DEPTH_ARGUMENT } from "./methods.ts";
import type { Stubs } from "./stubs.ts";

const DEPTH_HEADER = "Rimrock-Depth";

type AnyStub = Record<string, (...args: unknown[]) => Promise<unknown>>;

/** The same stubs, for an object: their calls wait for `depth`, and carry it. */
export function stubsWithDepth(stubs: Stubs, depth: CallDepth): Stubs {
  return {
    master: () => withDepth(() => stubs.master(), depth),
    relay: (relayId) => withDepth(() => stubs.relay(relayId), depth),
    framework: (name) => withDepth(() => stubs.framework(name), depth),
  };
}

export function depthOfRequest(request: Request): number {
  return Number(request.headers.get(DEPTH_HEADER) ?? DEPTH_FROM_EDGE);
}

// A stub has whatever methods its object has, which no type can express for all three kinds.
function withDepth<Stub extends object>(make: () => Stub, callDepth: CallDepth): Stub {
  let stub = make() as AnyStub;
  const method =
    (name: string) =>
    (...args: unknown[]): Promise<unknown> =>
      callDepth.call(({ depth, isRetry }) => {
        if (isRetry) stub = make() as AnyStub;
        return stub[name]?.(...argumentsWith(name, args, depth)) as Promise<unknown>;
      });
  return new Proxy({} as Stub, { get: (_, name: string) => method(name) });
}

function argumentsWith(method: string, args: readonly unknown[], depth: number): unknown[] {
  if (method !== "fetch") return Object.assign([...args], { [DEPTH_ARGUMENT]: depth });
  const [url, init] = args as [string, RequestInit & { headers?: Record<string, string> }];
  return [url, { ...init, headers: { ...init.headers, [DEPTH_HEADER]: `${depth}` } }];
}
