/**
 * Decoding errors and their messages. Each maps to HTTP 400, except that the `TOO_` codes map to
 * 413.
 *
 * `path` is where in the message, as a client would write it: `accept.operations[0].launch`; "" is
 * the message itself. Texts of the client are cut to `QUOTED_LENGTH` before they get here.
 */

import { unreachable } from "../../std/assert.ts";
import { MISSING_FIELDS_NAMED, QUOTED_LENGTH } from "../limits.ts";

export type DecodeError =
  /** Not JSON. `offset`: UTF-16 code units from the start. `expected`: a noun phrase. */
  | { readonly code: "JSON_MALFORMED"; readonly offset: number; readonly expected: string }
  | { readonly code: "JSON_TOO_LONG"; readonly length: number; readonly limit: number }
  | { readonly code: "JSON_TOO_DEEP"; readonly offset: number; readonly limit: number }
  | { readonly code: "JSON_TOO_MANY_VALUES"; readonly offset: number; readonly limit: number }
  | { readonly code: "PROTOBUF_TOO_LONG"; readonly length: number; readonly limit: number }
  /** `paths`: at least one, at most `MISSING_FIELDS_NAMED`; `more`: how many others. */
  | { readonly code: "REQUIRED_MISSING"; readonly paths: readonly string[]; readonly more: number }
  | (Fault & { readonly path: string });

/** An error inside a message. The decoder adds the path. */
export type Fault =
  /**
   * Not protobuf. `offset`: bytes from the start; `path`: of the innermost message around it.
   * `expected`: a noun phrase.
   */
  | { readonly code: "PROTOBUF_MALFORMED"; readonly offset: number; readonly expected: string }
  | { readonly code: "PROTOBUF_TOO_DEEP"; readonly limit: number }
  | { readonly code: "PROTOBUF_TOO_MANY_VALUES"; readonly limit: number }
  /** `expected` and `found`: a kind of JSON value ("object", "string holding a number"). */
  | { readonly code: "WRONG_TYPE"; readonly expected: string; readonly found: string }
  /** A numeric field has a string that is not a number. */
  | { readonly code: "NUMBER_MALFORMED"; readonly text: string }
  /**
   * A number with a fraction, or too big to be exact as it is written, where an integer is meant.
   */
  | { readonly code: "NUMBER_NOT_INTEGER"; readonly text: string }
  | { readonly code: "NUMBER_OUT_OF_RANGE"; readonly type: string; readonly text: string }
  | { readonly code: "ENUM_UNKNOWN"; readonly enumName: string; readonly text: string }
  | {
      readonly code: "BASE64_MALFORMED";
      /** The bad character; "" when the text ends in the middle of a byte. */
      readonly character: string;
    }
  /** A string field is not valid UTF-8. */
  | { readonly code: "TEXT_NOT_UTF8" }
  /** NaN in a required field. In an optional field it means unset. */
  | { readonly code: "NUMBER_IS_NAN" }
  /** A lone surrogate, which can be neither stored nor forwarded. */
  | { readonly code: "TEXT_MALFORMED" }
  /** The map key `__proto__`, which would endanger any code that copies the map. */
  | { readonly code: "MAP_KEY_REFUSED"; readonly key: string };

/** One or two sentences: what is wrong, where, and what to send instead. */
export function describeDecodeError(error: DecodeError): string {
  if ("path" in error) {
    const place = error.path === "" ? "The body" : `Field '${error.path}'`;
    return `${place} ${describeFault(error)}.`;
  }
  switch (error.code) {
    case "JSON_MALFORMED": {
      const { offset, expected } = error;
      return `The body is not valid JSON: expected ${expected} at character ${offset}.`;
    }
    case "JSON_TOO_LONG":
      return `The JSON is longer than ${error.limit} characters. Send it in several calls.`;
    case "JSON_TOO_DEEP":
      return `The JSON is nested more than ${error.limit} levels deep. Send a flatter message.`;
    case "JSON_TOO_MANY_VALUES":
      return `The JSON has more than ${error.limit} values. Send it in several calls.`;
    case "PROTOBUF_TOO_LONG":
      return `The message is longer than ${error.limit} bytes. Send it in several calls.`;
    case "REQUIRED_MISSING": {
      const names = error.paths.join(", ") + (error.more > 0 ? ` and ${error.more} more` : "");
      return `Missing required fields: ${names}. Set them and send the message again.`;
    }
    default:
      return unreachable(error);
  }
}

/** The part of the message that follows the path, without a full stop. */
function describeFault(error: Fault): string {
  switch (error.code) {
    case "WRONG_TYPE":
      return `should be ${article(error.expected)}, not ${article(error.found)}`;
    case "NUMBER_MALFORMED":
      return `should be a number, but is the string '${error.text}'`;
    case "NUMBER_NOT_INTEGER":
      return `should be an integer without fraction or exponent, not ${error.text}`;
    case "NUMBER_OUT_OF_RANGE":
      return `is out of range: ${error.text} does not fit into ${article(error.type)}`;
    case "ENUM_UNKNOWN":
      return `should be a value of the enum ${error.enumName}, but is '${error.text}'`;
    case "BASE64_MALFORMED":
      // The text may be a secret, so not even one character is quoted.
      return error.character === ""
        ? "should be base64, but ends in the middle of a byte"
        : "should be base64, which has only letters, digits, '+', '/' and a final '='";
    case "TEXT_MALFORMED":
      return "contains an unpaired UTF-16 surrogate; send valid Unicode";
    case "PROTOBUF_MALFORMED":
      return `is not valid protobuf: expected ${error.expected} at byte ${error.offset}`;
    case "PROTOBUF_TOO_DEEP":
      return `is nested more than ${error.limit} levels deep; send a flatter message`;
    case "PROTOBUF_TOO_MANY_VALUES":
      return `exceeds the limit of ${error.limit} values per message; send it in several calls`;
    case "TEXT_NOT_UTF8":
      return "is not valid UTF-8";
    case "NUMBER_IS_NAN":
      return "should be a number, not NaN";
    case "MAP_KEY_REFUSED":
      return `has the key '${error.key}', which is not accepted; choose another name`;
    default:
      return unreachable(error);
  }
}

function article(noun: string): string {
  if (noun === "null") return noun;
  return `${/^[aeio]/.test(noun) ? "an" : "a"} ${noun}`;
}

/** A field's name, a map's key or a list's index. */
export type PathStep = string | number;

export function pathText(path: readonly PathStep[]): string {
  let text = "";
  for (const step of path) {
    if (typeof step === "number") text += `[${step}]`;
    else text += text === "" ? step : `.${quoted(step)}`;
  }
  return text;
}

/** Truncates a client's text for quoting in an error. */
export function quoted(text: string): string {
  return text.length > QUOTED_LENGTH ? `${text.slice(0, QUOTED_LENGTH)}...` : text;
}

/** Required fields that are not set: all are counted, the first of them named. */
export class MissingFields {
  readonly #paths: string[] = [];
  #count = 0;

  note(path: readonly PathStep[], name: string): void {
    this.#count++;
    if (this.#paths.length < MISSING_FIELDS_NAMED) this.#paths.push(pathText([...path, name]));
  }

  /** Undefined when none is missing. */
  error(): DecodeError | undefined {
    if (this.#count === 0) return undefined;
    const more = this.#count - this.#paths.length;
    return { code: "REQUIRED_MISSING", paths: this.#paths, more };
  }
}
