/**
 * Removes what is secret from an input before it is logged. The input keeps its shape, so it can
 * still be replayed. Fields are recognized by name, wherever they are.
 */

import { withoutUriPasswords } from "../protocol/tasks/secrets.ts";
import { encodeUtf8 } from "../protocol/wire/utf8.ts";
import { textHash } from "../std/text-hash.ts";

const HIDDEN = "[secret]";
const SECRET_FIELD = /^(?:secret|sealed|replaces|hash|salt|password|token|signature|challenge)$/;
/** Knowing such an id is enough to speak for a framework or an agent in an open realm. */
const ID_FIELD = /^(?:streamId|sessionId|session_id)$/;
/** The environment, Docker's parameters, and the options of volume drivers. */
const SECRET_LIST = /^(?:variables|parameters?)$/;

/** `field` holds the value, in a message that the field `parent` holds. */
export function redacted(value: unknown, field = "", parent = ""): unknown {
  if (typeof value === "string") return redactedText(value, field, parent);
  if (typeof value !== "object" || value === null) return value;
  // Secrets, and payloads that the master only passes on.
  if (value instanceof Uint8Array) return field === "data" ? encodeUtf8(HIDDEN) : value;
  if (Array.isArray(value)) return value.map((each) => redacted(each, field, parent));
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, redacted(each, name, field)]),
  );
}

function redactedText(text: string, field: string, parent: string): string {
  // A session may begin with the id of its key, which is not secret.
  if (ID_FIELD.test(field))
    return text.replace(/^([^/]*\/)?(.*)/s, (_, key = "", id) => key + aliasOf(id));
  if (SECRET_FIELD.test(field) || (field === "value" && SECRET_LIST.test(parent))) return HIDDEN;
  if (parent === "last_response" && field === "body") return HIDDEN;
  const shown = withoutUriPasswords(text);
  // An inline file, or a query, which may be a signature.
  return parent === "uris" ? shown.replace(/(^\s*data:|\?).*/is, "$1...") : shown;
}

/** Equal ids stay equal. A hash of 32 bits leaves 90 of a random UUID unknown. */
function aliasOf(id: string): string {
  return `hidden-${textHash(id).toString(16)}`;
}
