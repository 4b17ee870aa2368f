/** Recognizes Compose's input without loading a parser, which would not know its YAML tags. */

import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import { decodeText } from "../../../options/text-files.ts";
import { ignoreErrors } from "../../../system/files.ts";

const NAMES = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];
/** No definition of ours has these keys at its top level. */
const OWN_KEY = /^(["']?)(?:services|include)\1\s*:/m;
const FLOW_START = /^(?:#.*\n|---|\s)*\{/;
/** Such a key, a quoted text, or a bracket. */
const FLOW_TOKEN = /["']?\b(?:services|include)["']?\s*:|"(?:[^"\\]|\\.)*"|'[^']*'|[{}[\]]/g;

/** A Compose file, or a directory that has one under a default name. */
export function isCompose(path: string): boolean {
  // Reading it as a definition reports what is wrong with the path.
  const found = ignoreErrors(() => statSync(path));
  if (found?.isDirectory()) return NAMES.some((name) => isCompose(join(path, name)));
  if (!found?.isFile() || found.size > REQUEST_BYTES || /\.[cm]?[jt]s$/.test(path)) return false;
  const text = ignoreErrors(() => decodeText(readFileSync(path))) ?? "";
  const json: unknown = ignoreErrors(() => JSON.parse(text));
  return json === undefined ? OWN_KEY.test(text) || hasFlowKey(text) : "services" in Object(json);
}

/** For a file that is one YAML mapping in braces. */
function hasFlowKey(text: string): boolean {
  let depth = 0;
  for (const [token] of FLOW_START.test(text) ? text.matchAll(FLOW_TOKEN) : []) {
    if (token.endsWith(":") && depth === 1) return true;
    depth += Number("{[".includes(token)) - Number("}]".includes(token));
  }
  return false;
}
