/**
 * Caches the encoding of immutable parts that recur, such as the agent's part of its offers.
 *
 * A kept value is an ordinary value of its field, so readers see no difference. Both encoders write
 * it once and repeat the text or the bytes for as long as the value is in memory. It is found by
 * identity and by the field that it was kept for: a copy of it is encoded as usual. Fields for
 * which nothing was ever kept cost nothing.
 */
import type { MessageName, Messages } from "../descriptors.ts";

export interface KeptEncoding {
  /** The value, without the field's key. */
  json: string | undefined;
  /** The whole field, tags included. */
  protobuf: Uint8Array | undefined;
}

/** What is kept for one field. */
export interface KeptValues {
  /** Undefined until something is kept. */
  encodings: WeakMap<object, KeptEncoding> | undefined;
}

const valuesOfFields = new Map<string, KeptValues>();

/** Fields of a message that are messages, lists or maps. */
type KeptField<M> = {
  [F in keyof M]-?: NonNullable<M[F]> extends object ? F : never;
}[keyof M] &
  string;

/** Declares that `value` is deeply immutable and will recur in this field. Returns it. */
export function keepEncoded<
  N extends MessageName,
  F extends KeptField<Messages[N]>,
  V extends Messages[N][F] & object,
>(name: N, field: F, value: V): V {
  const kept = keptValues(name, field);
  kept.encodings ??= new WeakMap();
  if (!kept.encodings.has(value)) {
    kept.encodings.set(value, { json: undefined, protobuf: undefined });
  }
  return value;
}

/** For the encoders: where they look for values of this field. */
export function keptValues(name: string, field: string): KeptValues {
  const key = `${name}.${field}`;
  let kept = valuesOfFields.get(key);
  if (kept === undefined) {
    kept = { encodings: undefined };
    valuesOfFields.set(key, kept);
  }
  return kept;
}
