/**
 * Regular expressions from frameworks, in RE2 syntax (decision 11). Matching takes linear
 * time, so it cannot stall the master; oversized expressions are refused before compiling.
 */
import { RE2JS, RE2JSException } from "re2js";
import type { ErrorOf } from "../std/error-table.ts";
import { err, ok, type Result } from "../std/result.ts";
import { utf8Length } from "./wire/utf8.ts";

/** Whether the whole text matches. */
export type Expression = (text: string) => boolean;

export const expressionErrors = {
  EXPRESSION_TOO_LONG: (e: { limit: number }) => `is longer than ${e.limit} bytes`,
  EXPRESSION_TOO_LARGE: (e: { limit: number }) =>
    `is too complex (more than ${e.limit} instructions); use smaller repeat counts, or split it`,
  EXPRESSION_MALFORMED: (e: { problem: string }) => `is not valid RE2 syntax: ${e.problem}`,
};

export type ExpressionError = ErrorOf<typeof expressionErrors>;

/** Mesos' defaults: `--offer_constraints_re2_max_mem`, `…_re2_max_program_size`. */
export const EXPRESSION_BYTES = 4_096;
export const PROGRAM_SIZE = 100;

/** Size with repetitions expanded. Twelve times `x{1000}` is short but takes 1 s to compile. */
const UNROLLED_MAX = 4_096;

export function compileExpression(
  text: string,
  programSize = PROGRAM_SIZE,
): Result<Expression, ExpressionError> {
  if (text.length > EXPRESSION_BYTES || utf8Length(text) > EXPRESSION_BYTES) {
    return err({ code: "EXPRESSION_TOO_LONG", limit: EXPRESSION_BYTES });
  }
  const tooLarge = err({ code: "EXPRESSION_TOO_LARGE", limit: programSize } as const);
  if (unrolledSize(text) > UNROLLED_MAX) return tooLarge;
  try {
    const compiled = RE2JS.compile(text);
    if (compiled.programSize() > programSize) return tooLarge;
    // A Matcher runs in memory that is bounded by the program. `testExact` would be no faster here
    // and keep an automaton of up to 8 MB for every expression.
    return ok((candidate) => compiled.matcher(candidate).matches());
  } catch (error) {
    if (!(error instanceof RE2JSException)) throw error;
    const problem = error.message.replace(/^error parsing regexp: /, "");
    return err({ code: "EXPRESSION_MALFORMED", problem });
  }
}

/**
 * Estimates the program size: one per character, class, escape or group, times the enclosing
 * repetitions. Syntax errors are left to the engine.
 */
export function unrolledSize(text: string): number {
  /** Sizes of the open groups, outermost first. */
  const open = [0];
  let last = 0;
  const add = (size: number): void => {
    last = size;
    open[open.length - 1] = (open.at(-1) ?? 0) + size;
  };
  for (let at = 0; at < text.length;) {
    const part = nextPart(text, at);
    at += part.length;
    if (part.kind === "OPEN") open.push(1);
    else if (part.kind === "ATOM") add(part.size);
    else if (part.kind === "REPEAT") add(last * Math.max(0, part.times - 1));
    else add((open.length > 1 ? open.pop() : 0) ?? 0);
  }
  return open.reduce((sum, size) => sum + size, 0);
}

type ExpressionPart = { readonly length: number } & (
  | { readonly kind: "OPEN" | "CLOSE" }
  | { readonly kind: "ATOM"; readonly size: number }
  | { readonly kind: "REPEAT"; readonly times: number }
);

/** A quotation, an escape that names a character or a class, any other escape. */
const ESCAPE = /\\Q(.*?)(?:\\E|$)|\\[xpP]\{[^}]*\}|\\.?/sy;
/** A character class; a leading or escaped `]` is a member. */
const CLASS = /\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]?/sy;
const REPETITION = /\{(\d+)(?:,(\d*))?\}/y;

function nextPart(text: string, at: number): ExpressionPart {
  const take = (pattern: RegExp): RegExpExecArray | null => {
    pattern.lastIndex = at;
    return pattern.exec(text);
  };
  const first = text[at];
  if (first === "(") return { kind: "OPEN", length: 1 };
  if (first === ")") return { kind: "CLOSE", length: 1 };
  const repetition = first === "{" ? take(REPETITION) : null;
  if (repetition !== null) {
    const [whole, least = "", most = ""] = repetition;
    return { kind: "REPEAT", length: whole.length, times: Math.max(Number(least), Number(most)) };
  }
  const escaped = first === "\\" ? take(ESCAPE) : null;
  if (escaped !== null) {
    return { kind: "ATOM", length: escaped[0].length, size: escaped[1]?.length ?? 1 };
  }
  const [members = ""] = (first === "[" ? take(CLASS) : null) ?? [];
  return { kind: "ATOM", length: Math.max(1, members.length), size: 1 };
}
