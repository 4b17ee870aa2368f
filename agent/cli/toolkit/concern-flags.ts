/** The flags that choose events by what they concern. */
import type { Flags } from "./command.ts";

export const concernFlags = {
  role: { kind: "text", placeholder: "ROLE", help: "only of this role and those below it" },
  framework: { kind: "text", placeholder: "NAME", help: "only of this framework, by name or id" },
  agent: { kind: "text", placeholder: "NAME", help: "only of this agent, by host name or id" },
  task: { kind: "text", placeholder: "NAME", help: "only of this task, by name or id" },
} as const satisfies Flags;
