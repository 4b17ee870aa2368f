/** Lets callers write an ID as a string where the wire has `{ value }`. */

import type { MessageName, Messages } from "../protocol/descriptors.ts";
import { isObject, messageDescriptor, perMessage } from "../protocol/wire/descriptor.ts";

type IdField = "id" | "parent" | "frameworks" | `${string}_id` | `${string}_ids`;

type IdOrString<T> = T extends readonly (infer Each)[]
  ? readonly IdOrString<Each>[]
  : T extends { readonly value: string }
    ? PlainIds<T> | string
    : PlainIds<T>;

/**
 * The message `T`, in which every ID may also be a string: `task_id: "t1"` means the same as
 * `task_id: { value: "t1" }`.
 */
export type PlainIds<T> = T extends Uint8Array | string | number | bigint | boolean | undefined
  ? T
  : { [K in keyof T]: K extends IdField ? IdOrString<T[K]> : PlainIds<T[K]> };

/** Returns the message with every ID in its wire form. The argument is not changed. */
export function withWireIds<N extends MessageName>(
  name: N,
  message: PlainIds<Messages[N]>,
): Messages[N] {
  // The descriptors name the same fields as `PlainIds`.
  return converted(name, message) as Messages[N];
}

const ID_MESSAGE =
  /\.(Framework|Offer|Agent|Task|Executor|Container|ResourceProvider|Operation)ID$/;

const messageFields = perMessage((name) =>
  messageDescriptor(name).fields.flatMap(({ name: field, type }) =>
    type.kind === "MESSAGE" ? [[field, type.name] as const] : [],
  ),
);

function converted(name: string, value: unknown): unknown {
  if (typeof value === "string") return ID_MESSAGE.test(name) ? { value } : value;
  if (Array.isArray(value)) {
    const list = value.map((each) => converted(name, each));
    return list.every((each, at) => each === value[at]) ? value : list;
  }
  if (!isObject(value)) return value;
  let message = value;
  for (const [field, type] of messageFields(name)) {
    const part = converted(type, value[field]);
    if (part !== value[field]) message = { ...message, [field]: part };
  }
  return message;
}
