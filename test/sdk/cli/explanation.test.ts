/** How `status` lays out the cause of a problem. */
import { expect, test } from "vitest";
import { explanationLines } from "../../../agent/cli/toolkit/terminal/explanation.ts";

const linesOf = (text: string) =>
  explanationLines(text, 20).map((it) => (it.isCommand ? `$ ${it.text}` : it.text));

test.each([
  ["", []],
  [
    "It failed. See: rimrock service logs /a.b",
    ["It failed.", "See:", "$ rimrock service logs /a.b"],
  ],
  [
    'Restore it with "rimrock volume restore db". Or wait.',
    ["Restore it with:", "$ rimrock volume restore db", "Or wait."],
  ],
  [
    "Run 'rimrock agent upgrade --all', and wait.",
    ["Run", "'rimrock agent upgrade --all',", "and wait."],
  ],
  ["Too old (see: rimrock agent list)", ["Too old (see:", "rimrock agent list)"]],
  ['Bad "a   b"', ['Bad "a   b"']],
  ["Run: rimrock files put x .", ["Run:", "$ rimrock files put x ."]],
  [
    "Last failure on a: See: rimrock agent gone S0.",
    ["Last failure on a:", "See: rimrock agent", "gone S0."],
  ],
  [
    "Last failure on a: Oh. No. Deploy a fix, or try again with: rimrock service restart /a",
    [
      "Last failure on a:",
      "Oh. No.",
      "Deploy a fix, or try",
      "again with:",
      "$ rimrock service restart /a",
    ],
  ],
  [
    "Exited on a: Run: rimrock x. See: rimrock service logs /a",
    ["Exited on a: Run:", "rimrock x.", "See:", "$ rimrock service logs /a"],
  ],
  [
    "Exited on a: Oh. See: rimrock service logs /a;x.",
    ["Exited on a: Oh.", "See: rimrock service", "logs /a;x."],
  ],
  [`open ${"x".repeat(30)}`, ["open", "x".repeat(30)]],
])(
  "a command is never broken, and one that ends a sentence has its own line: %s",
  (text, lines) => {
    expect(linesOf(text)).toEqual(lines);
  },
);
