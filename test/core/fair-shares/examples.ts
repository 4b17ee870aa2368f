/** Scenarios written by hand. */
import type { Kind, Scenario, Team } from "./scenario.ts";

const agents = (count: number, cpus: number, mem = cpus * 2_048) =>
  Array(count).fill({ cpus, mem });

function team(role: string, kind: Kind, rest: Partial<Team> = {}): Team {
  return { role, kind, cpus: 1, mem: 512, seconds: 60, ...rest };
}

const late = { startSeconds: 15 };

export const EXAMPLES: Readonly<Record<string, Scenario>> = {
  // The first four need weights and shares to apply to claims, whatever their age.
  weights: {
    agents: agents(1, 8),
    weights: { a: 7 },
    teams: [team("a", "array", late), team("b", "array")],
  },
  framework: { agents: agents(1, 6), teams: [team("a", "array"), team("b", "offers", late)] },
  "weighted-framework": {
    agents: agents(1, 8),
    weights: { b: 10 },
    teams: [team("a", "array"), team("b", "offers", late)],
  },
  "longer-tasks": {
    agents: agents(1, 8),
    teams: [team("a", "array", { seconds: 360 }), team("b", "array")],
  },
  // Under offers alone, the small tasks take each gap.
  "memory-heavy": {
    agents: agents(4, 8, 8_192),
    teams: [team("a", "offers", { mem: 1_024 }), team("b", "array", { mem: 3_072, ...late })],
  },
  // Instances that never exit keep whatever they get, so only this order can converge.
  "endless-service": {
    agents: agents(2, 6),
    weights: { a: 2 },
    teams: [team("a", "array"), team("b", "service", { seconds: Infinity, ...late })],
  },
  "oversized-service": {
    agents: agents(2, 8),
    teams: [team("a", "array", { cpus: 2 }), team("b", "service", { cpus: 3, ...late })],
  },
  // Each new run makes its framework decline the leftovers, which must not cost it its turn.
  "steady-submissions": {
    agents: agents(2, 8),
    teams: [team("a", "job", { cpus: 2, seconds: 20 }), team("b", "runs", { seconds: 3 })],
  },
  // When the role has nothing for a moment, only one of its frameworks may go first.
  "one-turn-for-a-role": {
    agents: agents(1, 4),
    weights: { org: 2, b: 7 },
    teams: [
      team("b", "array", { cpus: 2, mem: 4_096, seconds: 5, ...late }),
      team("org/a", "job", { mem: 4_096, hasTimeLimit: true }),
      team("org/a", "offers", late),
    ],
  },
  paper: {
    agents: agents(1, 9, 18_432),
    teams: [
      team("a", "array", { mem: 4_096 }),
      team("b", "array", { cpus: 3, mem: 1_024, ...late }),
    ],
  },
};
