/** Finds a key that a JSON object has twice. Parsers keep the last value without a word. */
import { cutText } from "./cut-text.ts";

const KEY_SHOWN = 80;

/**
 * A clause that names the first repeated key and its lines. Undefined if there is none. The
 * caller's parser reports malformed JSON.
 */
export function repeatedKey(json: string): string | undefined {
  /** For each open object, the line of each key. */
  const objects: Map<string, number>[] = [];
  let line = 1;
  let last = { text: "", line };
  for (let at = 0; at < json.length; at++) {
    const character = json[at];
    if (character === "\n" || (character === "\r" && json[at + 1] !== "\n")) line++;
    else if (character === "{") objects.push(new Map());
    else if (character === "}") objects.pop();
    else if (character === '"') {
      const start = at++;
      while (at < json.length && json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
      last = { text: json.slice(start, at + 1), line };
    } else if (character === ":") {
      const key = keyOf(last.text);
      if (key === undefined) return undefined;
      const first = objects.at(-1)?.get(key);
      if (first !== undefined) {
        const shown = JSON.stringify(cutText(key, KEY_SHOWN));
        return `line ${last.line} repeats the key ${shown} of line ${first}; keep one of them`;
      }
      objects.at(-1)?.set(key, last.line);
      last = { text: "", line };
    }
  }
  return undefined;
}

function keyOf(quoted: string): string | undefined {
  try {
    return JSON.parse(quoted);
  } catch {
    return undefined;
  }
}
