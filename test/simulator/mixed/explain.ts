/** Makes a failure small and readable. */
import { shrink } from "../../../agent/testing/faults/shrink.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";
import type { History, Scenario } from "./scenario.ts";

/** Drops actions for as long as the judge of `failure` objects. */
export async function shrunk(scenario: Scenario, failure: string): Promise<Scenario> {
  const [word] = failure.split(":");
  // What follows a failure takes most of the time. With fewer actions, it may come a little later.
  const until = Number(/.* (?:at|before) ([\d.]+) s/.exec(failure)?.[1] ?? Infinity) + 300;
  const fails = async (actions: Scenario["actions"]) =>
    judge(await play({ ...scenario, actions }, until)).some((it) => it.startsWith(word));
  const { items } = await shrink(scenario.actions, fails, () => true);
  return { ...scenario, actions: items };
}

/** JSON, with one line for each action. */
export function scenarioText({ actions, ...rest }: Scenario): string {
  const lines = actions.map((it) => `  ${JSON.stringify(it)}`).join(",\n");
  return `${JSON.stringify(rest).slice(0, -1)},"actions":[\n${lines}\n]}`;
}

export function timelineText({ actions, tasks, powered, reports }: History): string {
  const events: { at: number; text: string; machine?: string }[] = [];
  const add = (at: number, text: string, machine?: string) => events.push({ at, text, machine });
  for (const { at, type, name, role, machine, plan } of actions) {
    add(at, `> ${type} ${name ?? role ?? ""}`, machine);
    if (plan) add(at, `plan: ${JSON.stringify(plan)}`);
  }
  const nameOf = ({ name, version }) => (version ? `${name} v${version}` : name);
  for (const it of [...tasks, ...powered])
    if (it.end < Infinity) add(it.end, `${nameOf(it)} ${it.state ?? "is off"}`, it.machine);
  for (const it of [...powered, ...tasks]) add(it.start, `${nameOf(it)} starts`, it.machine);
  for (const { at, concerns, whys, openAlerts } of reports) {
    for (const { what } of concerns) add(at, `status: ${what}`);
    for (const [name, it] of Object.entries(whys))
      add(at, `why ${name}: ${it.state}. ${it.reason}`);
    for (const { type, subject } of openAlerts) add(at, `open alert: ${type} ${subject}`);
  }
  const lines = new Map<string, string>();
  for (const { at, text, machine } of events.sort((a, b) => a.at - b.at)) {
    const line = `${at.toFixed(0).padStart(5)} s  ${text}`;
    lines.set(line, `${lines.get(line) ?? line} ${machine ?? ""}`);
  }
  return [...lines.values()].join("\n");
}
