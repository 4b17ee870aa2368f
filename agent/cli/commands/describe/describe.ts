/** `rimrock describe`: finds an object by any name, and runs the command that shows its kind. */

import { type CommandContext, defineCommand } from "../../toolkit/command.ts";
import { diagnose } from "./diagnose.ts";
import { findNamed, NAMES_HELP, namedOperands, runOn } from "./find.ts";
import { instancesNamed, type Kind } from "./kinds.ts";

type Describer = (context: CommandContext, id: string) => Promise<number>;

const shownBy =
  (command: string): Describer =>
  (context, id) =>
    runOn(context, command, { words: [id] });

/** For a kind that has only a list. */
const rowOf =
  (command: string): Describer =>
  (context, id) =>
    runOn({ ...context, onlyNamed: id }, command, {});

const DESCRIBERS: { readonly [K in Kind]: Describer } = {
  service: shownBy("service show"),
  group: (context, group) => runOn(context, "service list", { values: { group } }),
  instance: async (context, id) => {
    const [found] = await instancesNamed(context.operator, id);
    const [task, other] = found?.instance.tasks ?? [];
    return task && !other
      ? await runOn(context, "task show", { words: [task.id] })
      : await diagnose(context, { kind: "instance", id });
  },
  deployment: (context, id) => diagnose(context, { kind: "deployment", id }),
  job: shownBy("job show"),
  run: shownBy("runs show"),
  task: shownBy("task show"),
  agent: shownBy("agent show"),
  framework: shownBy("framework show"),
  role: rowOf("role list"),
  volume: shownBy("volume show"),
  secret: rowOf("secret list"),
  hook: rowOf("hook list"),
  claim: shownBy("claim show"),
};

export const describe = defineCommand({
  name: "describe",
  summary: "Show the details of a service, job, task, agent or other object",
  description: `${NAMES_HELP}

The output is that of the kind's own command, such as "rimrock service show". A secret's value
is never shown.`,
  operands: namedOperands,
  examples: [
    "rimrock describe web",
    "rimrock describe /shop/db/0",
    "rimrock describe job backup",
    "rimrock describe agent/node-7.example --json",
  ],
  run: async (_values, context) => {
    const { kind, id } = await findNamed(context, "describe");
    return await DESCRIBERS[kind](context, id);
  },
});
