/**
 * JSON values to messages, by closures that are compiled once per message from its descriptor.
 *
 * A reader returns the value for the message, or `undefined` when there is nothing to keep: the
 * field is unset in effect (an unknown name of an optional enum), or `state.error` has been set.
 * The first mistake stops the decoding. Missing required fields are collected instead, so that one
 * answer names them all; they count only when nothing worse was found, as in Mesos.
 */
import { unreachable } from "../../std/assert.ts";
import { decodeBase64 } from "./base64.ts";
import type { DecodeError } from "./decode-error.ts";
import { type Fault, type MissingFields, type PathStep, pathText, quoted } from "./decode-error.ts";
import {
  type FieldDescriptor,
  type FieldType,
  INTEGER_RANGES,
  isObject,
  messageDescriptor,
  perMessage,
  type ScalarName,
} from "./descriptor.ts";

export interface DecodeState {
  readonly path: PathStep[];
  readonly missing: MissingFields;
  error: DecodeError | undefined;
}

type Reader = (value: unknown, state: DecodeState) => unknown;

interface FieldReader {
  readonly name: string;
  readonly isRequired: boolean;
  readonly read: Reader;
}

/** The reader of a message, compiled when it is first needed. */
export const messageReader = perMessage((name): Reader => {
  let fields: readonly FieldReader[] | undefined;
  return (value, state) => {
    fields ??= messageDescriptor(name).fields.map(fieldReader);
    return readMessage(fields, value, state);
  };
});

function readMessage(fields: readonly FieldReader[], value: unknown, state: DecodeState): unknown {
  if (!isObject(value)) return wrongType("object", value, state);
  for (const field of fields) {
    if (field.isRequired && (value[field.name] ?? null) === null)
      state.missing.note(state.path, field.name);
  }
  const message: Record<string, unknown> = {};
  for (const { name, read } of fields) {
    const found = value[name] ?? null;
    if (found === null) continue;
    state.path.push(name);
    const kept = read(found, state);
    if (state.error !== undefined) return undefined;
    state.path.pop();
    if (kept !== undefined) message[name] = kept;
  }
  return message;
}

function fieldReader(field: FieldDescriptor): FieldReader {
  const isRequired = field.label === "required";
  const one = valueReader(field.type, { isRequired });
  const isList = field.label === "repeated" && field.type.kind !== "MAP";
  return { name: field.name, isRequired, read: isList ? listReader(one) : one };
}

/**
 * A lone value is a list of one; `null` in a list is nothing, as everywhere. An empty list is
 * unset.
 */
function listReader(readOne: Reader): Reader {
  return (value, state) => {
    const elements: readonly unknown[] = Array.isArray(value) ? value : [value];
    const list: unknown[] = [];
    for (let index = 0; index < elements.length; index++) {
      if (elements[index] === null) continue;
      state.path.push(index);
      const kept = readOne(elements[index], state);
      if (state.error !== undefined) return undefined;
      state.path.pop();
      if (kept !== undefined) list.push(kept);
    }
    return list.length > 0 ? list : undefined;
  };
}

function valueReader(type: FieldType, options: { readonly isRequired: boolean }): Reader {
  switch (type.kind) {
    case "SCALAR":
      return scalarReaders[type.scalar];
    case "ENUM":
      return enumReader(type, options);
    case "MESSAGE":
      return messageReader(type.name);
    case "MAP":
      return mapReader(valueReader(type.value, { isRequired: false }));
    default:
      return unreachable(type);
  }
}

/** An empty map is unset. */
function mapReader(readOne: Reader): Reader {
  return (value, state) => {
    if (!isObject(value)) return wrongType("object", value, state);
    const map: Record<string, unknown> = {};
    let isEmpty = true;
    for (const key of Object.keys(value)) {
      if (key === "__proto__") return refuse({ code: "MAP_KEY_REFUSED", key }, state);
      if (!isWellFormed(key)) return refuse({ code: "TEXT_MALFORMED" }, state);
      if (value[key] === null) continue;
      state.path.push(key);
      const kept = readOne(value[key], state);
      if (state.error !== undefined) return undefined;
      state.path.pop();
      if (kept === undefined) continue;
      map[key] = kept;
      isEmpty = false;
    }
    return isEmpty ? undefined : map;
  };
}

function enumReader(
  type: Extract<FieldType, { kind: "ENUM" }>,
  options: { readonly isRequired: boolean },
): Reader {
  return (value, state) => {
    if (typeof value !== "string") return wrongType("string naming a value", value, state);
    if (type.numbers.has(value)) return value;
    if (!options.isRequired) return undefined;
    const text = quoted(value);
    return refuse({ code: "ENUM_UNKNOWN", enumName: type.name, text }, state);
  };
}

const scalarReaders: Readonly<Record<ScalarName, Reader>> = {
  string: readString,
  bytes: readBytes,
  bool: readBool,
  double: readDouble,
  int32: integerReader("int32", Number),
  uint32: integerReader("uint32", Number),
  int64: integerReader("int64", BigInt),
  uint64: integerReader("uint64", BigInt),
};

function integerReader(type: keyof typeof INTEGER_RANGES, convert: typeof Number | typeof BigInt) {
  return (value: unknown, state: DecodeState) => {
    const integer = readInteger(type, value, state);
    return integer === undefined ? undefined : convert(integer);
  };
}

function readString(value: unknown, state: DecodeState): string | undefined {
  if (typeof value !== "string") return wrongType("string", value, state);
  if (!isWellFormed(value)) return refuse({ code: "TEXT_MALFORMED" }, state);
  return value;
}

function readBytes(value: unknown, state: DecodeState): Uint8Array | undefined {
  if (typeof value !== "string") return wrongType("string of base64", value, state);
  const decoded = decodeBase64(value);
  if (decoded.ok) return decoded.value;
  const character = decoded.error.code === "BAD_CHARACTER" ? decoded.error.character : "";
  return refuse({ code: "BASE64_MALFORMED", character }, state);
}

function readBool(value: unknown, state: DecodeState): boolean | undefined {
  if (typeof value === "boolean") return value;
  if (value === "true") return true;
  if (value === "false") return false;
  return wrongType("boolean", value, state);
}

const NUMBER_TEXT = /^[-+]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?$/;
const INTEGER_TEXT = /^[-+]?[0-9]+$/;
/** A text without leading zeros that is longer than this fits no integer type. */
const INTEGER_LENGTH = 20;

function readDouble(value: unknown, state: DecodeState): number | undefined {
  if (typeof value === "number") return value;
  if (typeof value === "bigint") return Number(value);
  if (typeof value !== "string") return wrongType("number", value, state);
  if (value === "Infinity") return Number.POSITIVE_INFINITY;
  if (value === "-Infinity") return Number.NEGATIVE_INFINITY;
  const text = quoted(value);
  if (!NUMBER_TEXT.test(value)) return refuse({ code: "NUMBER_MALFORMED", text }, state);
  const number = Number(value);
  if (Number.isFinite(number)) return number;
  return refuse({ code: "NUMBER_OUT_OF_RANGE", type: "double", text }, state);
}

/** An integer in the range of `type`, as a number when it is safe and as a bigint otherwise. */
function readInteger(
  type: keyof typeof INTEGER_RANGES,
  value: unknown,
  state: DecodeState,
): number | bigint | undefined {
  const integer = typeof value === "string" ? integerOfText(value, state) : value;
  if (integer === undefined) return undefined;
  if (typeof integer !== "number" && typeof integer !== "bigint") {
    return wrongType("number", value, state);
  }
  const isBounded = integer !== Number.POSITIVE_INFINITY && integer !== Number.NEGATIVE_INFINITY;
  if (typeof integer === "number" && isBounded && !Number.isSafeInteger(integer)) {
    return refuse({ code: "NUMBER_NOT_INTEGER", text: quoted(String(value)) }, state);
  }
  const [smallest, largest] = INTEGER_RANGES[type];
  if (integer < smallest || integer > largest) {
    return refuse({ code: "NUMBER_OUT_OF_RANGE", type, text: quoted(String(value)) }, state);
  }
  // Turns -0 into 0.
  return typeof integer === "number" ? integer + 0 : integer;
}

function integerOfText(value: string, state: DecodeState): number | bigint | undefined {
  if (!NUMBER_TEXT.test(value)) {
    return refuse({ code: "NUMBER_MALFORMED", text: quoted(value) }, state);
  }
  if (!INTEGER_TEXT.test(value)) return Number(value);
  const digits = value.replace(/^([-+]?)0+(?=[0-9])/, "$1").replace("+", "");
  // Too long for any integer type. The caller refuses it, so skip the costly bigint.
  return digits.length > INTEGER_LENGTH ? Number.POSITIVE_INFINITY : BigInt(digits);
}

/** Only half surrogates match: with the `u` flag a pair is one character of another kind. */
const HALF_SURROGATE = /\p{Surrogate}/u;

function isWellFormed(text: string): boolean {
  return !HALF_SURROGATE.test(text);
}

function kindOf(value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) return "list";
  return typeof value === "bigint" ? "number" : typeof value;
}

function wrongType(expected: string, value: unknown, state: DecodeState): undefined {
  return refuse({ code: "WRONG_TYPE", expected, found: kindOf(value) }, state);
}

function refuse(fault: Fault, state: DecodeState): undefined {
  state.error ??= { ...fault, path: pathText(state.path) };
  return undefined;
}
