/** The code blocks of the docs, for tests that run them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./harness.ts";

export interface CodeBlock {
  readonly language: string;
  readonly text: string;
}

/** `page`: a Markdown file, named from the repository's root. */
export function codeBlocks(page: string): CodeBlock[] {
  const blocks = readFileSync(join(ROOT, page), "utf8").matchAll(/^```(\w*)\n(.*?)^```$/gms);
  return [...blocks].map(([, language = "", text = ""]) => ({ language, text }));
}

export function blocksOf(page: string, language: string): string[] {
  return codeBlocks(page).flatMap((block) => (block.language === language ? [block.text] : []));
}

/** Matches output that has these lines in this order. "…" stands for any text. */
export function patternOf(lines: readonly string[]): RegExp {
  const escaped = lines.map((line) => line.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&"));
  return new RegExp(escaped.join("[^]*").replaceAll("…", ".*"));
}
