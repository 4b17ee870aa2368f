/**
 * The parameter `label` of the list of apps: `tier, env == prod, zone notin (a, b)`.
 * Every condition, negated or not, needs its label to exist.
 */

import type { Labels } from "../../../protocol/services/task-fields.ts";
import { err, ok, type Result } from "../../../std/result.ts";

type Selector = (labels: Labels) => boolean;

const TERM = String.raw`(?:\\.|[-\w.])+`;
const COMPARISON = String.raw`\s*(?<sign>==|!=)\s*(?<value>${TERM})`;
const MEMBERSHIP = String.raw`\s+(?<word>in|notin)\s*\((?<set>\s*${TERM}(?:\s*,\s*${TERM})*)?\s*\)`;
const CONDITION = String.raw`\s*(?<key>${TERM})(?:${COMPARISON}|${MEMBERSHIP})?\s*(?:,(?!\s*$)|$)`;

export function parseLabelSelector(text: string): Result<Selector, string> {
  const pattern = new RegExp(CONDITION, "y");
  const conditions: Selector[] = [];
  const end = text.trimEnd().length;
  for (let at = 0; at < end; at = pattern.lastIndex) {
    const parts = pattern.exec(text)?.groups;
    if (parts === undefined) {
      return err(
        `Can not parse label selector ${text}. Reason: at character ${at + 1}, expected ` +
          "'key', 'key == value', 'key != value', 'key in (a, b)' or 'key notin (a, b)'",
      );
    }
    conditions.push(conditionOf(parts));
  }
  return ok((labels) => conditions.every((holds) => holds(labels)));
}

function conditionOf({ key = "", sign, value, word, set }: Record<string, string>): Selector {
  const name = unescaped(key);
  const values = new Set((value ?? set)?.match(new RegExp(TERM, "g"))?.map(unescaped));
  const mustBeListed = sign === "==" || word === "in";
  return (labels) => Object.hasOwn(labels, name) && values.has(labels[name] ?? "") === mustBeListed;
}

function unescaped(term: string): string {
  return term.replace(/\\(.)/g, "$1");
}
