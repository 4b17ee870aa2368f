/** Reads definitions in YAML, for the command and the web UI. The parser loads on first use. */

import { REQUEST_JSON } from "../protocol/limits.ts";
import { err, ok, type Result } from "../std/result.ts";

/** The fields whose values are text, however they look: `VERSION: 1.10` is not 1.1. */
const TEXT_FIELDS: readonly unknown[] = ["env", "environment", "labels", "args", "argv", "command"];

/** One value for each document. The error is a clause. */
export async function parseYaml(text: string): Promise<Result<unknown[], string>> {
  const { isCollection, isPair, isScalar, parseAllDocuments, visit } = await import("yaml");
  const documents = parseAllDocuments(text.replace(/\r\n?/g, "\n"), { merge: true });
  try {
    // A warning, such as an unknown tag, means that a value would be misread.
    const [problem] = documents.flatMap(({ errors, warnings }) => [...errors, ...warnings]);
    if (problem !== undefined) throw problem;
    for (const document of documents) {
      visit(document, {
        Pair(_, { key, value }) {
          if (!isScalar(key) || !TEXT_FIELDS.includes(key.value) || !isCollection(value)) return;
          for (const item of value.items) {
            const node = isPair(item) ? item.value : item;
            if (isScalar(node) && node.value !== null) node.value = node.source ?? node.value;
          }
        },
      });
    }
    // The parser's limit counts the uses of an anchor. What matters is the expanded size.
    const values = documents.flatMap((document) => document.toJS({ maxAliasCount: -1 }) ?? []);
    return expandedSize(values, new Map()) <= REQUEST_JSON.values
      ? ok(values)
      : err(`it has more than ${REQUEST_JSON.values} values once its aliases are expanded`);
  } catch (cause) {
    if (!(cause instanceof Error)) throw cause;
    return err(`it is not valid YAML: ${cause.message.replace(/:?\n.*/s, "")}`);
  }
}

/** Aliases share their value, so each is measured once. A cycle is left to `JSON.stringify`. */
function expandedSize(value: unknown, known: Map<object, number>): number {
  if (typeof value !== "object" || value === null) return 1;
  let size = known.get(value);
  if (size !== undefined) return size;
  size = 1;
  known.set(value, size);
  for (const part of Object.values(value)) size += expandedSize(part, known);
  known.set(value, size);
  return size;
}
