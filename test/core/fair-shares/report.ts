/** The text of a scenario's outcome. */
import type { Verdict } from "./judge.ts";
import { type Scenario, windowOf } from "./scenario.ts";

/** Orders the teams that fail first, and then by what they got relative to what they need. */
export function worstFirst(a: Verdict, b: Verdict): number {
  const margin = ({ got, needed }: Verdict) => (got + 0.01) / (needed + 0.01);
  return Number(a.isFair) - Number(b.isFair) || margin(a) - margin(b);
}

export function verdictText({ team, got, share, whole, needed, isFair }: Verdict): string {
  const tasks = (count: number) => count.toFixed(2).padStart(5);
  const who = `${isFair ? "ok    " : "UNFAIR"} ${team.role.padEnd(6)} ${team.kind.padEnd(7)}`;
  return `${who} got ${tasks(got)} of ${tasks(share)} tasks (${percent(got / share)}), whole ${whole}, needs ${needed.toFixed(2)}`;
}

export function scenarioText(scenario: Scenario, verdicts: readonly Verdict[]): string {
  const { teams, ...rest } = scenario;
  const lines = verdicts.map((it) => `${verdictText(it)}\n       ${JSON.stringify(it.team)}`);
  return [JSON.stringify({ ...rest, ...windowOf(scenario) }), ...lines].join("\n");
}

export function percent(fraction: number): string {
  return `${Math.round(fraction * 100)}%`;
}
