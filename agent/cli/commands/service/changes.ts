/** The commands that change definitions. Each prints its plan, and begins a deployment. */

import type {
  Changed,
  ChangeParameters,
  Plan,
} from "../../../../worker/protocol/services/answers.ts";
import { isObject } from "../../../../worker/protocol/wire/descriptor.ts";
import {
  deletionQuestion,
  RejectedPlanError,
  requireAccepted,
} from "../../../../worker/sdk/service-plan.ts";
import { transferService } from "../../../../worker/sdk/transfer.ts";
import { shellLine } from "../../../../worker/std/shell-words.ts";
import { ask, canAsk, confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
  oneOperand,
  someOperands,
} from "../../toolkit/command.ts";
import { openSpareConnections } from "../../toolkit/connection/spare-connections.ts";
import { readDefinitions, registryFlag } from "../../toolkit/definitions/definition-file.ts";
import { lastOf } from "../../toolkit/lookup/names.ts";
import { printable, printJson } from "../../toolkit/terminal/print.ts";
import {
  exactServiceIn,
  serviceIdOf,
  serviceIdsOf,
  serviceIn,
  serviceOperand,
} from "./operands.ts";
import { printPlan } from "./plan-text.ts";
import { savedVersionsText } from "./versions.ts";
import { conclude, WAIT_HELP, waitFlags } from "./wait.ts";

export const changeFlags = {
  plan: {
    kind: "switch",
    help: "only show the plan; exit with 1 if it would be rejected",
  },
  force: {
    kind: "switch",
    help: "end a deployment in progress, and continue from the running instances",
  },
  ...waitFlags,
} as const satisfies Flags;

export const anywayFlag = {
  anyway: { kind: "switch", help: "deploy even if the service cannot run on this cluster yet" },
} as const satisfies Flags;

/** Only the commands that can delete have `yes`. */
type Values = FlagValues<typeof changeFlags> & { anyway?: boolean; yes?: boolean };

export async function change(
  context: CommandContext,
  values: Values,
  send: (parameters: ChangeParameters) => Promise<Changed>,
): Promise<number> {
  const { plan, force, anyway, yes = true } = values;
  if (plan && (values.wait || values.timeout))
    failUsage("--plan cannot be combined with --wait or --timeout");
  if (!plan && !yes && canAsk(context))
    await confirmDeletion(context, await send({ plan: true }), values);
  // The deployment's events occupy one connection, and the requests after them need another.
  if (values.wait || values.timeout) openSpareConnections(context, 1);
  const changed = await send({ plan, force, anyway });
  if (!context.json) printPlan(context.terminal, changed.plan);
  if (!plan && !context.json) context.terminal.out(savedVersionsText(changed.plan));
  if (!plan) return await conclude(context, changed, values);
  if (context.json) printJson(context, changed);
  return judgePlan(changed.plan, values);
}

export function judgePlan(plan: Plan, values: Values): number {
  try {
    requireAccepted(plan, values);
    return 0;
  } catch (error) {
    return failRejected(error);
  }
}

/** Names the flag that overrides a rejected plan. Other errors pass. */
export function failRejected(error: unknown): never {
  if (!(error instanceof RejectedPlanError)) throw error;
  const effect = { anyway: "deploy it and leave it waiting", force: "override it" }[error.option];
  return fail(`${error.reason}; use --${error.option} to ${effect}`);
}

async function confirmDeletion(
  context: CommandContext,
  { plan }: Changed,
  values: Values,
): Promise<void> {
  const question = deletionQuestion(plan);
  if (question === undefined) return;
  judgePlan(plan, values);
  await confirmOrFail(context, question.text);
}

export const deploy = defineCommand({
  name: "service deploy",
  summary: "Create or update services from files",
  description: `A file defines a service, a pod, a project, or a list of these. It can be YAML,
JSON, or a TypeScript or JavaScript module, which is executed to get its default export.
Marathon's format is accepted. Use - to read standard input.

Each definition replaces the stored definition. Deploying a project removes the services that
the project no longer lists. Their persistent volumes are kept, and are reattached if those
services are deployed again.

${WAIT_HELP}`,
  flags: {
    file: { kind: "texts", short: "f", placeholder: "FILE", help: "the same as the argument FILE" },
    host: {
      kind: "texts",
      placeholder: "HOST[/PATH]",
      help: "add this hostname to the service's rimrock.hosts",
    },
    ...changeFlags,
    ...anywayFlag,
    ...registryFlag,
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "FILE..." },
  examples: [
    "rimrock service deploy web.json --plan",
    "rimrock service deploy db.yaml web.ts --wait",
    "rimrock service deploy web.yaml --host shop.example.com",
  ],
  run: async (values, context) => {
    const files = values.file.length > 0 ? [...values.file, ...context.operands.words] : undefined;
    const text = await readDefinitions(
      context,
      files ?? someOperands(context, "file, or - for standard input"),
      "service",
      values,
    );
    const sent = values.host.length > 0 ? withHosts(text, values.host) : text;
    return await change(context, values, (how) => context.operator.services.deploy(sent, how));
  },
});

function withHosts(json: string, added: readonly string[]): string {
  const service: unknown = JSON.parse(json);
  if (!isObject(service) || ["apps", "pods", "groups"].some((field) => field in service))
    failUsage(
      "--host needs exactly one service; for several, set rimrock.hosts in each definition",
    );
  const rimrock = service.rimrock ?? {};
  const own = isObject(rimrock) ? (rimrock.hosts ?? []) : undefined;
  // The control plane reports a field of the wrong type.
  if (!isObject(rimrock) || !Array.isArray(own)) return json;
  const hosts = [...own, ...new Set(added.filter((host) => !own.includes(host)))];
  return JSON.stringify({ ...service, rimrock: { ...rimrock, hosts } });
}

export const scale = defineCommand({
  name: "service scale",
  summary: "Set the number of instances of a service",
  description: `Scaling to 0 suspends the service. Stopped instances keep their persistent volumes.
An autoscaled service ("rimrock.pool") can only be scaled to 0.`,
  flags: { ...changeFlags, ...anywayFlag },
  operands: { kind: "words", placeholder: "SERVICE COUNT" },
  examples: ["rimrock service scale web 5 --wait"],
  run: async (values, context) => {
    const [, word = "", count] =
      /^([^\s=]+)[ =](\d+)$/.exec(context.operands.words.join(" ")) ??
      failUsage(
        "specify a service and an instance count, for example: rimrock service scale web 5",
      );
    const id = await serviceIdOf(context, word, { changes: true });
    return change(context, values, (how) =>
      context.operator.services.scale(id, Number(count), how),
    );
  },
});

const servicesOperand = { kind: "words", placeholder: "SERVICE|GROUP..." } as const;

async function changeAll(
  context: CommandContext,
  values: Values,
  verb: "stop" | "start" | "restart",
) {
  const words = someOperands(context, "service; see: rimrock service list");
  const ids = await serviceIdsOf(context, words, { changes: true });
  return await change(context, values, (how) => context.operator.services[verb](ids, how));
}

export const stop = defineCommand({
  name: "service stop",
  summary: "Stop all instances of a service, and keep its definition and volumes",
  description: `Scales the service to 0. "rimrock service start" restores the previous instance count.
A project, such as /shop, stands for all its services. Dependents stop first.`,
  flags: changeFlags,
  operands: servicesOperand,
  examples: ["rimrock service stop db --wait", "rimrock service stop /shop"],
  run: (values, context) => changeAll(context, values, "stop"),
});

export const start = defineCommand({
  name: "service start",
  summary: "Start a stopped service with its previous instance count",
  description: `Dependencies start first. In a project, services that never had an instance stay stopped.`,
  flags: { ...changeFlags, ...anywayFlag },
  operands: servicesOperand,
  examples: ["rimrock service start db --wait", "rimrock service start /shop"],
  run: (values, context) => changeAll(context, values, "start"),
});

export const restart = defineCommand({
  name: "service restart",
  summary: "Replace all instances of a service with a rolling restart",
  description:
    "Also starts a service that was stopped because of a crash loop. Dependencies restart first.",
  flags: { ...changeFlags, ...anywayFlag },
  operands: servicesOperand,
  examples: ["rimrock service restart web --wait", "rimrock service restart /shop"],
  run: (values, context) => changeAll(context, values, "restart"),
});

export const rollback = defineCommand({
  name: "service rollback",
  summary: "Roll back a service to an earlier version",
  description: `By default, deploys the previous version and keeps the current instance count. Versions that
were rolled back are skipped. To roll back a deployment that is still in progress, use
"rimrock service cancel".`,
  flags: {
    to: {
      kind: "text",
      placeholder: "VERSION",
      help: 'the number or timestamp of a version in "rimrock service versions"',
    },
    ...changeFlags,
    ...anywayFlag,
  },
  operands: serviceOperand,
  examples: ["rimrock service rollback web --plan", "rimrock service rollback web --to 2"],
  run: (values, context) =>
    change(context, values, async (how) =>
      context.operator.services.rollback(await serviceIn(context, { changes: true }), {
        ...how,
        version: values.to,
      }),
    ),
});

export const transfer = defineCommand({
  name: "service transfer",
  summary: "Hand a project or a service over to another user, such as CI",
  description: `The user becomes the owner of the services and their volumes, and may use the secrets that
they name. Nothing restarts, and the services keep their team. Only an operator can do this.
Tasks run with the rights of whoever deployed them, until the new owner changes their service.`,
  flags: { to: { kind: "text", placeholder: "USER", help: "the new owner" } },
  operands: serviceOperand,
  examples: ["rimrock service transfer /shop --to ci"],
  run: async (values, context) => {
    const id = oneOperand(context, "specify one project or service, such as /shop");
    const to = values.to || failUsage("specify the new owner with --to");
    const done = await transferService(context.operator, id, to);
    const flags = ["--principal", to, ...done.roles.flatMap((role) => ["--role", role])];
    const lines = [
      `${to} now owns ${lastOf(done.services, 10)}`,
      ...(done.secrets.length > 0 ? [`${to} may use the secrets ${done.secrets.join(", ")}`] : []),
      `To create its token, run: rimrock token create --kind framework ${shellLine(flags)}`,
    ];
    return printDone(context, lines.join("\n"), done);
  },
});

export const remove = defineCommand({
  name: "service delete",
  summary: "Delete a service or a project, with its instances' volumes",
  description: `Its versions are kept for 30 days. Shared volumes, and those of a service with
rimrock.keepVolumes, are kept unless you add --volumes.`,
  flags: {
    volumes: { kind: "switch", help: "destroy all volumes that no other service uses" },
    "keep-volumes": { kind: "switch", help: "keep all volumes; deploying again reattaches them" },
    ...changeFlags,
    ...yesFlag,
  },
  operands: serviceOperand,
  examples: ["rimrock service delete web", "rimrock service delete /shop --plan"],
  run: async (values, context) => {
    const { services } = context.operator;
    const id = exactServiceIn(context);
    const volumes = values.volumes || undefined;
    const isDecided = volumes || values["keep-volumes"] || values.yes || values.plan;
    const choice =
      !isDecided && canAsk(context) ? await askAboutData(context, id, values) : undefined;
    const keep_volumes = values["keep-volumes"] || choice === "keep" || undefined;
    return await change(context, { ...values, yes: values.yes || choice !== undefined }, (how) =>
      services.delete(id, { ...how, volumes, keep_volumes }),
    );
  },
});

/** Also confirms the deletion. Asks nothing if no data is at stake. */
async function askAboutData(
  context: CommandContext,
  id: string,
  values: Values,
): Promise<"keep" | "destroy" | undefined> {
  const { plan } = await context.operator.services.delete(id, { plan: true });
  if (!plan.services.some((service) => service.destroys_data)) return undefined;
  judgePlan(plan, values);
  const ids = plan.services.map((service) => service.id);
  const question = `Delete ${lastOf(ids, 10)}, and keep the persistent volumes? Type "destroy" to delete them too.`;
  const answer = (await ask(context, `${printable(question)} [y/N/destroy] `))?.trim() ?? "";
  if (answer === "destroy") return answer;
  return /^y(es)?$/i.test(answer) ? "keep" : fail("canceled; nothing was changed");
}
