/** A list of RPC methods compiles only if it is exact. `npm run types` checks this file. */
import { expose, methodsOf } from "../../worker/objects/methods.ts";

const listOf = methodsOf<{ get(): void; put(): void }>();

export const exact = listOf("get", "put");
// @ts-expect-error A method is missing.
export const short = listOf("get");
// @ts-expect-error The object has no such method.
export const long = listOf("get", "put", "start");
// @ts-expect-error The host lacks a listed method.
expose({}, exact, (_self, call) => call({ get: () => {} }));
