/** The part of `npm run fair-shares` that plays stories. */
import { STORIES, WEEK } from "./examples.ts";
import { generateStory, themeOf } from "./generate.ts";
import { figuresText, hasFewVictims, judgeStory, type Outcome, outcomeText } from "./judge.ts";
import { playStory } from "./play.ts";
import type { Attempt, Story } from "./story.ts";

export const NAMED_STORIES: Readonly<Record<string, Story>> = { ...STORIES, week: WEEK };

/** Prints a line for each name or seed, and then the figures. Returns whether all have passed. */
export async function runStories(
  names: readonly string[],
  options: { readonly withoutOptions: boolean; readonly showsTimeline: boolean },
): Promise<boolean> {
  const outcomes = new Map<string, Outcome>();
  for (const name of names) {
    const story = NAMED_STORIES[name] ?? generateStory(Number(name));
    if (names.length === 1) console.log(storyText(story));
    const before = process.cpuUsage();
    const attempts = await playStory(story, options);
    const outcome = judgeStory(story, attempts);
    outcomes.set(name, outcome);
    if (options.showsTimeline) console.log(timelineText(story, attempts));
    const seconds = (process.cpuUsage(before).user / 1e6).toFixed(1);
    const label = name in NAMED_STORIES ? name : `${name.padEnd(4)} ${themeOf(Number(name))}`;
    console.log(`${label.padEnd(17)} ${seconds.padStart(4)} s of CPU  ${outcomeText(outcome)}`);
  }
  const failed = names.filter((name) => outcomes.get(name).failures.length > 0);
  console.log(
    `\n${failed.length} of ${names.length} stories failed: ${failed.join(" ") || "none"}`,
  );
  console.log(figuresText([...outcomes.values()]));
  return failed.length === 0 && hasFewVictims([...outcomes.values()]);
}

export function storyText({ queues, ...rest }: Story): string {
  const lines = queues.map((queue, at) => `  queue${at} ${JSON.stringify(queue)}`);
  return [JSON.stringify(rest), ...lines].join("\n");
}

/** One line for the tasks of a queue that start, get a notice or end in the same second. */
function timelineText({ queues, toSeconds }: Story, attempts: readonly Attempt[]): string {
  const events = attempts
    .flatMap((it) => ["start", "preempted", "end"].map((what) => ({ ...it, what, time: it[what] })))
    .filter(({ time }) => time < toSeconds)
    .sort((a, b) => a.time - b.time);
  const lines = new Map<string, number[]>();
  for (const { time, queue, what, agent } of events) {
    const line = `${time.toFixed(0).padStart(7)} s  queue${queues.indexOf(queue)} ${queue.role} ${what}`;
    lines.set(line, [...(lines.get(line) ?? []), agent]);
  }
  return [...lines].map(([line, agents]) => `${line} on agents ${agents.join(" ")}`).join("\n");
}
