/** Errors that any call can meet, on the master and on an agent alike. */
import { type DecodeError, describeDecodeError } from "../protocol/wire/decode-error.ts";
import { type ErrorAnswer, failure, withStatus } from "./answer.ts";

type Header = { name: string; value: string; supported: readonly string[] };

export const requestErrors = {
  ...withStatus(400, {
    CONTENT_TYPE_MISSING: (name: string, supported: readonly string[]) =>
      `The request has no ${name} header. Set it to ${supported.join(" or ")}.`,
    BODY_NOT_UTF8: () => "The request body is not valid UTF-8, which JSON requires.",
    CALLBACK_INVALID: () =>
      "The parameter 'jsonp' must be a JavaScript name of at most 100 characters.",
    PARAMETER_MISSING: (name: string, hint: string) =>
      `The parameter '${name}' is missing: ${hint}.\n`,
    PARAMETER_INVALID: (name: string, { text, wanted }: { text: string; wanted: string }) =>
      `Invalid value '${text}' for the parameter '${name}': expected ${wanted}.`,
  }),
  ...withStatus(403, {
    NOT_AUTHORIZED: ({ action }: { action: string }) =>
      `Permission denied: the caller is not authorized to ${action}. Check your credentials ` +
      "with `rimrock whoami`, or ask a cluster administrator for access.",
  }),
  ...withStatus(406, {
    NOTHING_ACCEPTABLE: ({ name, value, supported }: Header) =>
      `The ${name} header is '${value}', but the response can only be ` +
      `${supported.join(" or ")}. Allow one of these types.`,
  }),
  ...withStatus(415, {
    CONTENT_TYPE_NOT_SUPPORTED: ({ name, value, supported }: Header) =>
      `Unsupported ${name} '${value}'. Send ${supported.join(" or ")}, without parameters.`,
  }),
  METHOD_NOT_ALLOWED: (method: string, allowed: string) => {
    const sentence = `This endpoint accepts ${allowed}, not ${method}.`;
    return failure("METHOD_NOT_ALLOWED", 405, sentence, { Allow: allowed });
  },
  BODY_NOT_DECODED: (error: DecodeError) => {
    const isOverLimit = /^(JSON|PROTOBUF)_TOO_/.test(error.code);
    return failure("BODY_NOT_DECODED", isOverLimit ? 413 : 400, describeDecodeError(error));
  },
};

/** Ends the sentence with a line break, as libprocess' endpoints do. */
export function asLine(error: ErrorAnswer): ErrorAnswer {
  return { ...error, body: `${error.body}\n` };
}

/** Mistakes in a decoded call. `invalidCall` completes their sentences. */
export const invalid = withStatus(400, {
  CALL_UNKNOWN: (type: string, meant: string | undefined) => {
    const hint = meant === undefined ? "" : `; did you mean '${meant}'?`;
    return `'type' is '${type.slice(0, 100)}', which is not a known call${hint}`;
  },
  FIELD_MISSING: (field: string) => `'${field}' is missing; set it and send the call again`,
  IDS_DIFFER: (other: string) =>
    `'framework_id' is not the same as '${other}'; set both to the framework's id, or neither`,
  PRINCIPALS_DIFFER: ({ named, caller }: { named: string; caller: string }) =>
    `'subscribe.framework_info.principal' is '${named}', but the caller is '${caller}'`,
  UUID_MALFORMED: (field: string, bytes: number) =>
    `'${field}' must be the status update's 16-byte UUID in base64, but has ${bytes} bytes`,
  TOO_MANY: (field: string, { count, limit }: { count: number; limit: number }) =>
    `'${field}' has ${count} entries; at most ${limit} are accepted. Send several calls`,
  TOO_LONG: (field: string, limit: number, largestPart?: string) => {
    const mostly = largestPart ? `, mostly because of '${largestPart}'` : "";
    return (
      `'${field}' is longer than ${limit} bytes${mostly}. Shorten it, or move the content into ` +
      "a file that the task fetches"
    );
  },
});

type ApiName = "scheduler" | "master" | "agent" | "executor";

/** Adds Mesos' prefix, which clients match on. */
export function invalidCall(api: ApiName, error: ErrorAnswer): ErrorAnswer {
  return { ...error, body: `Failed to validate ${api}::Call: ${error.body}` };
}

export function fieldMissing(api: ApiName, field: string): ErrorAnswer {
  return invalidCall(api, invalid.FIELD_MISSING(field));
}
