/** The rows of the comparison, and the table that docs/reference/performance.md shows. */
import { type Figure, type Measured, median, numberText } from "../figure.ts";

export interface Sizes {
  readonly tasks: number;
  readonly instances: number;
}

export const SYSTEMS = ["Rimrock", "Nomad"] as const;
export type System = (typeof SYSTEMS)[number];

export function rowsFor({ tasks, instances }: Sizes) {
  return {
    coldStart: ["cold start → first task runs", "ms"],
    submitToProcess: ["HTTP submit → process runs", "ms"],
    submitToResult: ["HTTP submit → result known", "ms"],
    taskRate: [`${tasks} short tasks`, "tasks/s"],
    controlPlaneCpu: ["CPU per task, control plane", "ms"],
    agentCpu: ["CPU per task, agent", "ms"],
    instancesUp: [`starting ${instances} instances`, "ms"],
    update: ["a rolling update of them", "ms"],
    successor: ["killed instance → successor runs", "ms"],
    crash: ["`kill -9` of the server → first response", "ms"],
    controlPlaneIdle: ["memory of the control plane, idle", "MB"],
    controlPlaneLoaded: [`memory of the control plane, ${instances} instances`, "MB"],
    agentIdle: ["memory of the agent, idle", "MB"],
    agentLoaded: [`memory of the agent, ${instances} instances`, "MB"],
    cliHelp: ["CLI: `--help`", "ms"],
    cliNodes: ["CLI: list of nodes", "ms"],
    cliNodesCpu: ["CLI: list of nodes, CPU", "ms"],
    cliHttps: ["CLI: list of nodes over HTTPS", "ms"],
    cliHttpsCpu: ["CLI: list of nodes over HTTPS, CPU", "ms"],
    cliRun: ["CLI: detached run", "ms"],
    cliToProcess: ["CLI: detached run → process runs", "ms"],
  } as const satisfies Record<string, readonly [string, Figure["unit"]]>;
}

export type Row = keyof ReturnType<typeof rowsFor>;
/** One system's values in one round. */
export type Round = Readonly<Record<Row, number>>;

/** Two figures for each row: Rimrock's, and then Nomad's. */
export function figuresOf(sizes: Sizes, rounds: Record<System, readonly Round[]>): Measured[] {
  return Object.entries(rowsFor(sizes)).flatMap(([row, [name, unit]]) =>
    SYSTEMS.map((system) => ({
      figure: { name: `${system}: ${name}`, unit, budget: undefined },
      samples: rounds[system].map((round) => round[row as Row]),
    })),
  );
}

/** A Markdown table of `figuresOf`. The rows in which Rimrock is worse are bold. */
export function tableOf(measured: readonly Measured[]): string {
  const lines = ["| Measurement | Rimrock | Nomad | Rimrock ÷ Nomad |", "|---|---|---|---|"];
  for (const [index, { figure, samples }] of measured.entries()) {
    if (!figure.name.startsWith("Rimrock: ")) continue;
    const values = [median(samples), median(measured[index + 1]?.samples ?? [])] as const;
    const ratio = values[0] / values[1];
    const isWorse = figure.unit === "tasks/s" ? ratio < 1 : ratio > 1;
    const cells = [
      figure.name.slice("Rimrock: ".length),
      ...values.map((value) => `${numberText(value)} ${figure.unit}`),
      ratio < 0.1 ? ratio.toFixed(3) : numberText(ratio),
    ];
    lines.push(`| ${cells.map((cell) => (isWorse ? `**${cell}**` : cell)).join(" | ")} |`);
  }
  return lines.join("\n");
}
