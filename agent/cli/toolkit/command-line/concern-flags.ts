/** The flags that choose events by what they concern. */
import type { Flags } from "../command.ts";

export const concernFlags = {
  role: { kind: "text", placeholder: "TEAM", help: "filter by team, including its subteams" },
  framework: { kind: "text", placeholder: "NAME", help: "filter by framework name or ID" },
  agent: { kind: "text", placeholder: "NAME", help: "filter by agent hostname or ID" },
  task: {
    kind: "text",
    placeholder: "NAME",
    help: "filter by task name or ID, or by service or job",
  },
} as const satisfies Flags;
