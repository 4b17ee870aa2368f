/** `role people`: how the people in each role share it. */

import type { RunPerson } from "../../../worker/protocol/runs/runs.ts";
import { failUsage } from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { amountsText } from "../toolkit/terminal/print.ts";

export const rolePeople = defineList({
  name: "role people",
  changedBy: ["task"],
  summary: "List what each person's runs use in a role, and their fair share",
  description: `The people who submit runs or Slurm jobs to one role get equal parts of it. A person is a
token's principal (OWNER) and a Unix user. USES, FAIR SHARE and PAST USE are in CPUs: an instance
counts as the largest of its CPUs, its memory at 4 GB per CPU, and its GPUs at 8 CPUs each. PAST
USE is an average, and needs a half-life; see "rimrock policy set --help".`,
  operands: { kind: "words", placeholder: "[ROLE]" },
  examples: ["rimrock role people", "rimrock role people lab --json"],
  run: async (_values, context) => {
    const [role, extra] = context.operands.words;
    if (extra !== undefined) failUsage("specify at most one role");
    const { people } = await context.operator.runs.people(role === undefined ? {} : { role });
    return printListing(context, {
      items: people,
      columns: {
        ROLE: (person: RunPerson) => person.role,
        OWNER: ({ owner }) => owner ?? "-",
        USER: ({ user }) => user ?? "-",
        USES: ({ use }) => rounded(use),
        "FAIR SHARE": ({ due }) => rounded(due),
        "PAST USE": ({ pastUse }) => rounded(pastUse),
        WAITING: ({ waiting }) => String(waiting),
        LIMIT: ({ limit }) => amountsText(limit),
      },
      empty: role === undefined ? "nobody has runs" : `nobody has runs in role ${role}`,
    });
  },
});

function rounded(cpus: number | undefined): string {
  return cpus === undefined ? "-" : String(Number(cpus.toFixed(1)));
}
