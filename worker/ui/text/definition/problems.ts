/** Finds the places in a file that syntax errors and the cluster's validation errors are about. */
import { isMap, isNode, isScalar, isSeq, parseAllDocuments, parseDocument } from "yaml";
import { repeatedKey } from "../../../std/repeated-key.ts";
import type { Format } from "./format.ts";

interface Range {
  readonly from: number;
  readonly to: number;
}

export interface Problem extends Range {
  readonly message: string;
}

/** Only the first, because a parser's later errors mostly follow from it. */
export function syntaxProblem(file: string, format: Format): Problem | undefined {
  if (format === "json") return jsonProblem(file);
  const [first] = parseAllDocuments(file, { merge: true, prettyErrors: false }).flatMap(
    ({ errors, warnings }) => [...errors, ...warnings],
  );
  return first && { ...visible(file, ...first.pos), message: first.message };
}

function jsonProblem(file: string): Problem | undefined {
  try {
    JSON.parse(file);
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    // Browsers give a position, a line, or neither. JSON is also YAML, whose parser always does.
    const [, position] = /at position (\d+)/.exec(message) ?? [];
    const [, line] = /at line (\d+)/.exec(message) ?? [];
    const at =
      position ??
      (line ? startOfLine(file, line) : parseDocument(file, { schema: "json" }).errors[0]?.pos[0]);
    return {
      ...visible(file, Number(at ?? file.length)),
      message: message.replace(/( in JSON at position|, (\.\.\.)?").*/s, ""),
    };
  }
  const [, line, clause] = /^line (\d+) (.*)/.exec(repeatedKey(file) ?? "") ?? [];
  if (line === undefined) return undefined;
  const from = startOfLine(file, line);
  const indent = file.slice(from).search(/\S/);
  return { ...visible(file, from + indent, file.length), message: `This line ${clause}.` };
}

function startOfLine(file: string, line: string): number {
  return file.split("\n", Number(line) - 1).reduce((sum, { length }) => sum + length + 1, 0);
}

/** At least one character and at most one line. A range in blank space moves to the text before. */
function visible(file: string, start: number, end = start): Range {
  const [rest = ""] = file.slice(start).split("\n", 1);
  if (rest.trim() !== "")
    return { from: start, to: start + Math.max(1, Math.min(end - start, rest.length)) };
  const to = file.slice(0, start).trimEnd().length;
  return { from: Math.max(0, to - 1), to };
}

const REJECTION = /^(?:The job '(.*?)'|Definition (\d+)|The \w+) is invalid: (.*)/s;

/**
 * Places each sentence of an error such as "The definition is invalid: ports[0].name: is
 * required. mem: must be a number." Other errors are not about a place, and yield nothing.
 */
export function rejectedPlaces(file: string, error: string): readonly Problem[] {
  const [, job, number, sentences] = REJECTION.exec(error) ?? [];
  if (sentences === undefined) return [];
  const definitions = parseAllDocuments(file).flatMap(({ contents }): readonly unknown[] => {
    if (isSeq(contents)) return contents.items;
    return contents === null || (isScalar(contents) && contents.value === null) ? [] : [contents];
  });
  const named = definitions.find((it) => isMap(it) && String(it.get("name")) === job);
  const problems: Problem[] = [];
  for (const sentence of sentences.split(/(?<=[.?!]) /)) {
    const [, index, path = "", text] = /^(?:\[(\d+)\]\.?)?(.*?): (.*)/s.exec(sentence) ?? [];
    const definition = named ?? definitions[Number(index ?? Number(number ?? 1) - 1)];
    const { range, isExact } = locate(definition, path, firstOf(definition));
    const isField = text !== undefined && (isExact || /^[a-z]\S*$/.test(path));
    const last = isField ? undefined : problems.pop();
    problems.push(
      last
        ? { ...last, message: `${last.message} ${sentence}` }
        : {
            ...visible(file, range.from, range.to),
            message: sentence.replace(/^\[\d+\][.:] ?/, ""),
          },
    );
  }
  return problems;
}

/** A field that the file lacks is reported at the nearest one that it has. */
function locate(node: unknown, path: string, range: Range): { range: Range; isExact: boolean } {
  if (path === "") return { range, isExact: true };
  const [step, index] = /^\[(\d+)\]\.?/.exec(path) ?? [];
  const item = isSeq(node) && step ? node.items[Number(index)] : undefined;
  if (step && item) return locate(item, path.slice(step.length), firstOf(item));
  // Keys, such as those of labels, may contain dots.
  const [pair] = (isMap(node) ? node.items : [])
    .filter(({ key }) => [".", "["].some((next) => `${path}.`.startsWith(`${key}${next}`)))
    .sort((a, b) => String(b.key).length - String(a.key).length);
  if (pair === undefined) return { range, isExact: false };
  const key = rangeOf(pair.key);
  const to = isScalar(pair.value) ? rangeOf(pair.value).to : key.to;
  const rest = path.slice(String(pair.key).length).replace(/^\./, "");
  return locate(pair.value, rest, { from: key.from, to });
}

function firstOf(node: unknown): Range {
  return rangeOf((isMap(node) && node.items[0]?.key) || node);
}

function rangeOf(node: unknown): Range {
  const [from, to] = (isNode(node) && node.range) || [0, 0];
  return { from, to };
}
