/** Applies a Compose project. Nothing is built or stored until the cluster accepts its plan. */

import { readFileSync } from "node:fs";
import { stringify } from "yaml";
import { SECRET_BYTES } from "../../../../worker/protocol/secrets.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { errnoOf } from "../../../containerizer/host/files.ts";
import { canAsk } from "../../toolkit/change.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { joinedJson, resolveDefinitions } from "../../toolkit/definitions/definition-file.ts";
import { counted, printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { change, confirmDeletion, judgePlan } from "../service/changes.ts";
import { printPlan } from "../service/plan-text.ts";
import { groupOf } from "./convert.ts";
import { idOf, type Report, type Surroundings, servicesInOrder } from "./model.ts";
import { secretNameOf } from "./mounts.ts";
import { type ComposeFiles, readCompose } from "./read.ts";

type Values = Parameters<typeof change>[1] & { print: boolean; registry: string | undefined };
type Stored = Omit<Surroundings, keyof ComposeFiles>;

export async function applyCompose(
  paths: readonly string[],
  context: CommandContext,
  values: Values,
): Promise<number> {
  const source = paths.join(", ");
  const { files, secrets, convert } = open(context, paths);
  if (values.print) {
    const first = new Map([...secrets.keys()].map((name) => [name, 1]));
    const group = convert({ volumes: new Set(), secretVersions: first });
    if (context.json) return printJson(context, group);
    context.terminal.out(stringify(group, { aliasDuplicateObjects: false }));
    return 0;
  }
  const volumes = await volumesOf(context, `/${idOf(files.project.name)}`);
  const environment = { ...context.environment };
  // Docker reads a build's secret from its own environment, which lacks `.env`.
  for (const { environment: name } of Object.values(files.project.secrets))
    if (name) environment[name] = files.variable(name);
  const options = { registry: values.registry, built: new Map() };
  let secretVersions = await versionsOf(context, secrets);
  const prepare = async (plan: boolean): Promise<Parameters<typeof change>[2]> => {
    const value = convert({ volumes, secretVersions });
    const quiet = { ...context, terminal: { ...context.terminal, err: () => {} } };
    const resolved = await resolveDefinitions(
      { ...(plan === values.plan ? context : quiet), environment },
      [{ source, value, folder: files.folder }],
      { ...options, kind: "service", plan },
    );
    return (how) =>
      context.operator.services
        .deploy(joinedJson(resolved), how)
        .catch((error: unknown) => nameServices(error, source, files));
  };
  const check = await prepare(true);
  if (values.plan) {
    for (const name of secrets.keys())
      warn(context, `the plan cannot show whether the secret ${name} changed`);
    return await change(context, values, check);
  }
  const checked = await check({ plan: true });
  const isUnfit = !values.anyway && checked.plan.services.some((it) => it.misfit?.impossible);
  if (isUnfit && !context.json) printPlan(context.terminal, checked.plan);
  // Without the images, this plan cannot tell whether a deployment in progress is in the way.
  judgePlan(checked.plan, { ...values, force: true });
  if (!values.yes && canAsk(context))
    await confirmDeletion(context, checked, { ...values, force: true });
  let deploy = await prepare(false);
  // Running services get a stored value at their next start, so a deployment must follow it.
  if (secrets.size > 0) judgePlan((await deploy({ plan: true })).plan, values);
  for (const [name, value] of secrets)
    await context.operator.secrets.set(name, { value, if_changed: true });
  const before = secretVersions;
  secretVersions = await versionsOf(context, secrets);
  if ([...secretVersions].some(([name, version]) => before.get(name) !== version))
    deploy = await prepare(false);
  return await change(context, { ...values, yes: true }, deploy);
}

interface Opened {
  readonly files: ComposeFiles;
  /** The values that the project provides, by their names in the cluster. */
  readonly secrets: ReadonlyMap<string, Uint8Array>;
  /** Fails with all that was rejected. */
  convert(stored: Stored): object;
}

function open(context: CommandContext, paths: readonly string[]): Opened {
  const [warned, rejected] = [new Set<string>(), new Set<string>()];
  const report: Report = {
    warn(key, message) {
      const line = printable(`warning: ${key}: ${message}`);
      if (!warned.has(line)) warn(context, line);
      warned.add(line);
    },
    reject: (key, message) => void rejected.add(printable(`error: ${key}: ${message}`)),
  };
  const files = readCompose(context, paths, report);
  return {
    files,
    secrets: secretsOf(files, report),
    convert(stored) {
      const group = groupOf({ ...files, ...stored }, report);
      if (rejected.size === 0) return group;
      for (const line of rejected) warn(context, line);
      return fail(
        `${paths.join(", ")} has ${counted(rejected.size, "error")}; nothing was changed`,
      );
    },
  };
}

function secretsOf({ project, variable }: ComposeFiles, report: Report): Map<string, Uint8Array> {
  const used = Object.values(project.services).flatMap(({ secrets }) => secrets);
  const values = new Map<string, Uint8Array>();
  for (const [key, { external, file, environment = "" }] of Object.entries(project.secrets)) {
    if (external || !used.some(({ source }) => source === key)) continue;
    const origin = file ?? `the variable ${environment}`;
    const text = file === undefined ? (variable(environment) ?? "") : "";
    try {
      const value = file === undefined ? Buffer.from(text) : readFileSync(file);
      if (value.length === 0 || value.length > SECRET_BYTES)
        report.reject(`secrets.${key}`, `${origin} must have 1 to ${SECRET_BYTES} bytes`);
      values.set(secretNameOf(project, key), value);
    } catch (cause) {
      report.reject(`secrets.${key}`, `${origin} cannot be read (${errnoOf(cause)})`);
    }
  }
  return values;
}

async function versionsOf(
  { operator }: CommandContext,
  wanted: Opened["secrets"],
): Promise<Stored["secretVersions"]> {
  if (wanted.size === 0) return new Map();
  const { secrets = [] } = await operator.secrets.list().catch((error: unknown) => {
    if (!SchedulerError.is(error) || error.status !== 403) throw error;
    const advice = "have them stored and allowed for your role, and mark them 'external: true'";
    return fail(
      `only an operator can store the secrets ${[...wanted.keys()].join(", ")}; ${advice}`,
    );
  });
  return new Map(
    secrets.flatMap(({ name, version }) => (wanted.has(name) ? [[name, version]] : [])),
  );
}

async function volumesOf({ operator }: CommandContext, group: string): Promise<Set<string>> {
  const { volumes } = await operator.volumes.list({ service: group, limit: 1_000 });
  return new Set(volumes.flatMap(({ service, path }) => (service === group ? path : [])));
}

/** The cluster names a service by its index in the group. */
function nameServices(error: unknown, source: string, { project }: ComposeFiles): never {
  const text = SchedulerError.is(error) ? (error.serverMessage ?? "") : "";
  const names = servicesInOrder(project).map(([name]) => name);
  const named = text.replace(/\bapps\[(\d+)\]\.?/g, (_, at: string) => `service ${names[+at]}: `);
  if (named !== text) fail(`${source}: ${named} (--print shows the converted services)`);
  if (text.includes("use the role 'marathon'"))
    fail(`${text} Name a role of your token, other than *, with x-rimrock: {role: NAME}.`);
  throw error;
}
