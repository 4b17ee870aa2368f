/** Reads a file of access lists, and sends it to a cluster. */

import { aclsJson, parseAcls } from "../../../../worker/api/rights/acl-json.ts";
import type { Acls } from "../../../../worker/api/rights/acls.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { parseJsonFile, readTextFile } from "../../../options/text-files.ts";
import { fail } from "../command.ts";
import { printable } from "../terminal/print.ts";

/** `place`: a path, with or without `file://`, or the JSON itself. Ends the command if bad. */
export function readAcls(place: string): Acls {
  if (/^\s*\{/.test(place)) return checkedAcls(ok(place), "the access lists");
  const path = place.replace(/^file:\/\//, "");
  return checkedAcls(readTextFile(path), `the access lists in ${path}`);
}

export function checkedAcls(text: Result<string, string>, name: string): Acls {
  const acls = text.ok ? parseFile(text.value) : text;
  return acls.ok ? acls.value : fail(printable(`${name}: ${acls.error}`));
}

function parseFile(text: string): Result<Acls, string> {
  if (text.includes("\ufffd")) return err("the file is not valid UTF-8; save it as UTF-8");
  if (text.trim() === "")
    return err("the file is empty; to remove all access lists, use a file that contains {}");
  const json = parseJsonFile(text);
  return json.ok ? parseAcls(text) : json;
}

export async function putAcls(operator: Operator, acls: Acls): Promise<void> {
  await operator.acls.set(aclsJson(acls));
}
