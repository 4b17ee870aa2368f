/** `npm run fair-shares`: judges scenarios outside vitest, and prints the worst team of each. */
import { parseArgs } from "node:util";
import { EXAMPLES } from "./examples.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";
import { percent, scenarioText, verdictText, worstFirst } from "./report.ts";
import { generate, KINDS } from "./scenario.ts";

const USAGE = `npm run fair-shares -- [--kinds KIND,...] SEED | FIRST-LAST | EXAMPLE | examples ...
  kinds:    ${KINDS.join(", ")}
  examples: ${Object.keys(EXAMPLES).join(", ")}`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { kinds: { type: "string" } },
});
const kinds = values.kinds?.split(",") ?? KINDS;
const names = positionals.flatMap((word) => {
  if (word === "examples") return Object.keys(EXAMPLES);
  const [, first, last] = /^(\d+)-(\d+)$/.exec(word) ?? [];
  return first ? Array.from({ length: last - first + 1 }, (_, at) => `${+first + at}`) : [word];
});
const isKnown = (name: string) => name in EXAMPLES || /^\d+$/.test(name);
if (names.length === 0 || !names.every(isKnown) || kinds.some((it) => !KINDS.includes(it))) {
  console.error(USAGE);
  process.exit(2);
}

const outcomes = [];
for (const name of names) {
  const scenario = EXAMPLES[name] ?? generate(Number(name), kinds);
  const before = process.cpuUsage();
  const { verdicts, utilization, possibleUtilization } = judge(scenario, await play(scenario));
  const [worst] = verdicts.toSorted(worstFirst);
  outcomes.push({ name, worst, utilization: utilization / possibleUtilization });
  if (names.length === 1) console.log(`${scenarioText(scenario, verdicts)}\n`);
  const seconds = (process.cpuUsage(before).user / 1e6).toFixed(1);
  const use = `utilization ${percent(utilization)} of ${percent(possibleUtilization)}`;
  console.log(`${name.padEnd(4)} ${verdictText(worst)}; ${use}; ${seconds} s of CPU`);
}
const unfair = outcomes.filter(({ worst }) => !worst.isFair).map(({ name }) => name);
const [{ name, worst }] = outcomes.toSorted((a, b) => worstFirst(a.worst, b.worst));
const utilization = outcomes.reduce((sum, it) => sum + it.utilization, 0) / outcomes.length;
console.log(`\n${unfair.length} of ${names.length} unfair: ${unfair.join(" ") || "none"}`);
console.log(`worst: ${name} ${verdictText(worst)}`);
console.log(`average utilization: ${percent(utilization)} of the judge's`);
process.exitCode = unfair.length > 0 ? 1 : 0;
