/** Reference pages that are generated from the source. `npm run docs` rewrites them. */
import { expect } from "vitest";

export const GENERATED = "<!-- Generated from the source by `npm run docs`. Do not edit. -->";

/** Fails unless the file, named from docs/, has this content. */
export async function expectCurrent(path: string, content: string): Promise<void> {
  const text = path.endsWith(".md") ? `${GENERATED}\n\n${content.trim()}\n` : content;
  await expect(text, "Run `npm run docs`").toMatchFileSnapshot(`../../docs/${path}`);
}

export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll("|", "\\|").replace(/\s*\n\s*/g, " ")).join(" | ")} |`;
  return [line(header), `|${"---|".repeat(header.length)}`, ...rows.map(line)].join("\n");
}
