/** `npm run fair-shares`: judges scenarios and stories outside vitest, a line for each. */
import { parseArgs } from "node:util";
import { EXAMPLES } from "./examples.ts";
import { outcomeOf } from "./outcome.ts";
import { percent, scenarioText, verdictText, worstFirst } from "./report.ts";
import { generate, KINDS } from "./scenario.ts";
import { NAMED_STORIES, runStories } from "./stories/command.ts";
import { STORIES } from "./stories/examples.ts";
import { THEMES, themeOf } from "./stories/generate.ts";

const USAGE = `npm run fair-shares -- [OPTION ...] SEED | FIRST-LAST | EXAMPLE | examples ...
Each seed gives one scenario of a steady cluster, and one story.
  --kinds KIND,...    only scenarios, with these kinds of work: ${KINDS.join(", ")}
  --scenarios         only scenarios
  --stories           only stories
  --themes THEME,...  only the seeds whose stories have these themes: ${THEMES.join(", ")}
  --timeline          print when each task of a story starts and ends
  --without-options   do not set the policy's options, for a commit that lacks them
Examples: ${[...Object.keys(EXAMPLES), ...Object.keys(NAMED_STORIES)].join(", ")}`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    kinds: { type: "string" },
    scenarios: { type: "boolean" },
    stories: { type: "boolean" },
    themes: { type: "string" },
    timeline: { type: "boolean", default: false },
    "without-options": { type: "boolean", default: false },
  },
});
const kinds = values.kinds?.split(",") ?? KINDS;
const themes = values.themes?.split(",") ?? THEMES;
const words = positionals.flatMap((word) => {
  if (word === "examples") return [...Object.keys(EXAMPLES), ...Object.keys(STORIES)];
  const [, first, last] = /^(\d+)-(\d+)$/.exec(word) ?? [];
  return first ? Array.from({ length: last - first + 1 }, (_, at) => `${+first + at}`) : [word];
});
const isSeed = (word: string) => /^\d+$/.test(word);
const isScenario = (word: string) => word in EXAMPLES || isSeed(word);
const isStory = (word: string) =>
  word in NAMED_STORIES || (isSeed(word) && themes.includes(themeOf(Number(word))));
const scenarios = values.stories || values.themes ? [] : words.filter(isScenario);
const stories = values.scenarios || values.kinds ? [] : words.filter(isStory);
if (
  scenarios.length + stories.length === 0 ||
  !words.every((word) => isScenario(word) || isStory(word)) ||
  kinds.some((it) => !KINDS.includes(it)) ||
  themes.some((it) => !THEMES.includes(it))
) {
  console.error(USAGE);
  process.exit(2);
}

const options = { withoutOptions: values["without-options"], showsTimeline: values.timeline };
if (scenarios.length > 0 && !(await runScenarios(scenarios))) process.exitCode = 1;
if (stories.length > 0 && !(await runStories(stories, options))) process.exitCode = 1;

/** Prints the worst team of each. Returns whether all are fair. */
async function runScenarios(names: readonly string[]): Promise<boolean> {
  const outcomes = [];
  for (const name of names) {
    const before = process.cpuUsage();
    const { scenario, verdicts, utilization, possibleUtilization } = await outcomeOf(
      EXAMPLES[name] ?? generate(Number(name), kinds),
    );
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
  return unfair.length === 0;
}
