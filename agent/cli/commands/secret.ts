/** `rimrock secret`. A value never stands on the command line, and no command shows one. */

import { createReadStream } from "node:fs";
import { buffer } from "node:stream/consumers";
import type { ListedJob } from "../../../worker/protocol/jobs/answers.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import type { ListedService } from "../../../worker/protocol/services/answers.ts";
import {
  SECRET_BYTES,
  SECRET_NAME,
  SECRET_NAME_RULE,
} from "../../../worker/protocol/tasks/secrets.ts";
import { secretLoss } from "../../../worker/sdk/backup-password.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { allPages } from "../../../worker/sdk/pages.ts";
import { secretUsers } from "../../../worker/sdk/service-settings.ts";
import { errnoOf } from "../../system/files.ts";
import { canAsk, confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
  oneOperand,
} from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { errorText } from "../toolkit/terminal/error-line.ts";
import { readHidden } from "../toolkit/terminal/hidden-input.ts";
import { counted, timeOf, warn } from "../toolkit/terminal/print.ts";

const operands = { kind: "words", placeholder: "NAME" } as const;
const userFlags = {
  role: {
    kind: "texts",
    placeholder: "TEAM",
    help: "tasks in this team; a/% matches all subteams of a",
  },
  principal: {
    kind: "texts",
    placeholder: "USER",
    help: "tasks launched by this user, as in rimrock whoami; * is a wildcard",
  },
} as const satisfies Flags;

const set = defineCommand({
  name: "secret set",
  summary: "Store a secret for tasks, or replace its value",
  description: `Reads the value from a hidden prompt, standard input or --from-file. The value is stored byte
for byte, including any trailing newline. Running tasks keep the old value until they restart,
so the command lists the services and jobs that use the secret. Replacing the password of
backups needs a confirmation, or --yes in a script.

Tasks launched by operators can use every secret. Use --team or --user to let other tasks
use this one.`,
  flags: {
    "from-file": { kind: "text", placeholder: "FILE", help: "read the value from this file" },
    new: { kind: "switch", help: "fail if the secret exists, as secret create does" },
    ...userFlags,
    ...yesFlag,
  },
  operands,
  examples: [
    "rimrock secret set db-password --user alice",
    "rimrock secret set tls-key --from-file key.pem --team web",
  ],
  run: async (values, context) => {
    const name = nameIn(
      context,
      "specify one secret name; the value is read from a prompt, standard input or --from-file",
    );
    if (values.new && (await secretsOf(context)).some((it) => it.name === name))
      fail(`secret ${name} already exists. To replace its value, run: rimrock secret set ${name}`);
    const value = await readValue(context, name, values["from-file"]);
    const isLoss = await warnOfLoss(context, { name, value, yes: values.yes });
    if (isLoss && !values.yes) await confirmOrFail(context, `Replace secret ${name}?`);
    return await change(context, name, { value, allow: usersIn(values) });
  },
});

/** Returns whether backups may need the old value. Then a script fails unless it has `--yes`. */
async function warnOfLoss(
  context: CommandContext,
  { name, value, yes }: { name: string; value?: Uint8Array; yes: boolean },
): Promise<boolean> {
  const loss = await secretLoss(context.operator, name, value).catch((error: unknown) => {
    if (!SchedulerError.is(error) || [undefined, 401, 403].includes(error.status)) throw error;
    return `Could not check whether backups need its value (${errorText(error)}).`;
  });
  if (loss === undefined) return false;
  if (!yes && !canAsk(context))
    fail(`secret ${name} was not changed. ${loss} To continue, add --yes`);
  warn(context, loss);
  return true;
}

async function readValue(context: CommandContext, name: string, file = "-"): Promise<Uint8Array> {
  const prompt = `Value of ${name} (one line): `;
  const value =
    file === "-"
      ? await readHidden(context, { prompt, bytesMax: SECRET_BYTES })
      : await readFrom(file);
  if (value.length === 0) fail("the value is empty; nothing was stored");
  const text = Buffer.from(value).toString("latin1");
  if (/^(?:\xef\xbb\xbf|\xff\xfe|\xfe\xff)/.test(text)) {
    warn(
      context,
      "the value starts with a byte order mark, which is stored too; save the file as plain " +
        "UTF-8 to use it in an environment variable",
    );
  } else if (text.indexOf("\n") === text.length - 1) {
    warn(
      context,
      "the value ends with a newline, which is stored too; to avoid that, use printf %s instead of echo",
    );
  }
  return value;
}

/** Reads one byte more than fits, because the file may be a pipe without an end. */
async function readFrom(file: string): Promise<Uint8Array> {
  const value = await buffer(createReadStream(file, { end: SECRET_BYTES })).catch((cause) =>
    fail(`--from-file ${file} cannot be read (${errnoOf(cause)})`),
  );
  return value.length <= SECRET_BYTES
    ? value
    : fail(`${file} is larger than the limit of ${SECRET_BYTES} bytes for a secret`);
}

function grantCommand(verb: "allow" | "deny", summary: string) {
  return defineCommand({
    name: `secret ${verb}`,
    summary,
    flags: userFlags,
    operands,
    examples: [`rimrock secret ${verb} db-password --team web --user alice`],
    run: async (values, context) => {
      const name = nameIn(context);
      const users = usersIn(values) ?? failUsage("specify at least one --team or --user");
      return await change(context, name, { [verb]: users });
    },
  });
}

const list = defineList({
  name: "secret list",
  changedBy: ["audit"],
  summary: "List the secrets and who may use them, without their values",
  examples: ["rimrock secret list", "rimrock secret list --json"],
  run: async (_values, context) =>
    printListing(context, {
      items: await secretsOf(context),
      columns: {
        NAME: ({ name }) => name,
        VERSION: ({ version }) => String(version),
        UPDATED: ({ updated = "-" }) => updated,
        "UPDATED BY": ({ updated_by }) => updated_by ?? "-",
        "USABLE BY": usersText,
      },
      empty: "there are no secrets; create one with: rimrock secret set NAME",
    }),
});

const remove = defineCommand({
  name: "secret delete",
  summary: "Delete a secret; running tasks keep its value",
  flags: yesFlag,
  operands,
  examples: ["rimrock secret delete db-password"],
  run: async ({ yes }, context) => {
    const name = nameIn(context);
    const used_by = await dependentsOf(context, name);
    const named = dependentsText(used_by);
    const whose = named ? `Tasks of ${named}` : "Tasks that need it";
    await warnOfLoss(context, { name, yes });
    if (!yes) await confirmOrFail(context, `Remove secret ${name}? ${whose} will no longer start.`);
    await context.operator.secrets.remove(name, { force: true });
    const result =
      named && `; no new task of ${named} can start until you run: rimrock secret set ${name}`;
    return printDone(context, `removed secret ${name}${result}`, { name, used_by });
  },
});

const reseal = defineCommand({
  name: "secret reseal",
  summary: "Re-encrypt all secrets with the newest root secret",
  description: `Run this after you rotate the root secret, the key from which the cluster derives its encryption
keys, and before you retire the old one. Exits with 1 if a secret cannot be decrypted. In the
default cluster, it also re-encrypts the client secrets of OIDC issuers.`,
  examples: ["rimrock secret reseal"],
  run: async (_values, context) => {
    const { resealed, unopened = [], unopened_issuers } = await context.operator.secrets.reseal();
    const result = { resealed, unopened, unopened_issuers };
    printDone(context, `re-encrypted ${counted(resealed, "secret")}`, result);
    const remedies = [
      ...(unopened.length > 0 ? [`"rimrock secret set": ${unopened.join(", ")}`] : []),
      ...(unopened_issuers ?? []).map(
        (name) => `"rimrock issuer set ${name} --client-secret-file FILE"`,
      ),
    ];
    return remedies.length === 0
      ? 0
      : fail(
          `these secrets cannot be decrypted, because the root secret (master key) ` +
            `that encrypted them is no longer valid; add that root secret again and repeat this command, or store them again with ${remedies.join("; ")}`,
        );
  },
});

export const secretCommands = [
  set,
  list,
  grantCommand("allow", "Let the tasks of a team or a user use a secret"),
  grantCommand("deny", "Revoke a team's or user's access to a secret"),
  remove,
  reseal,
];

/** A bad name is not quoted: it may be NAME=VALUE. */
function nameIn(
  context: CommandContext,
  usage = "specify one secret name; see: rimrock secret list",
): string {
  const name = oneOperand(context, usage);
  return SECRET_NAME.test(name) ? name : failUsage(SECRET_NAME_RULE);
}

function usersIn({
  role,
  principal,
}: FlagValues<typeof userFlags>): rimrock.SecretUsers | undefined {
  return role.length + principal.length === 0 ? undefined : { roles: role, principals: principal };
}

/** Prints who may use the secret afterwards. */
async function change(
  context: CommandContext,
  name: string,
  message: rimrock.PutSecret,
): Promise<number> {
  // A new value has passed `warnOfLoss`.
  await context.operator.secrets.set(name, message, { force: true });
  const secret =
    (await secretsOf(context)).find((each) => each.name === name) ??
    fail(`secret ${name} was removed while this command was running`);
  const used_by = await dependentsOf(context, name);
  const lines = [`secret ${name}: version ${secret.version}, usable by ${usersText(secret)}`];
  const named = dependentsText(used_by);
  if (named) lines.push(`used by ${named}`);
  const isReplaced = used_by.services.length > 0 && message.value && secret.version > 1;
  const [first, second] = isReplaced
    ? await secretUsers(context.operator, { name, group: "/" })
    : [];
  if (first !== undefined) {
    const id = second ? "SERVICE" : first.id;
    lines.push(`running instances keep the old value until you run: rimrock service restart ${id}`);
  }
  return printDone(context, lines.join("\n"), { ...secret, used_by });
}

interface Dependents {
  readonly services: readonly string[];
  readonly jobs: readonly string[];
}

const DEPENDENTS_NAMED = 10;

/** The services and jobs whose definitions refer to the secret. */
async function dependentsOf(context: CommandContext, secret: string): Promise<Dependents> {
  const { services, jobs } = context.operator;
  const unknown = (what: string) => (error: unknown) => {
    if (!SchedulerError.is(error)) throw error;
    warn(context, `cannot list the ${what} that use ${secret}: ${errorText(error)}`);
    return [];
  };
  const [ofServices, ofJobs] = await Promise.all([
    allPages<"services", ListedService>("services", (page) =>
      services.list({ secret, ...page }),
    ).catch(unknown("services")),
    allPages<"jobs", ListedJob>("jobs", (page) => jobs.list({ secret, ...page })).catch(
      unknown("jobs"),
    ),
  ]);
  return { services: ofServices.map(({ id }) => id), jobs: ofJobs.map(({ name }) => name) };
}

/** Empty if there are none. */
function dependentsText({ services, jobs }: Dependents): string {
  const all = [...services.map((id) => `service ${id}`), ...jobs.map((name) => `job ${name}`)];
  const more = all.length > DEPENDENTS_NAMED ? ` and ${all.length - DEPENDENTS_NAMED} more` : "";
  return all.slice(0, DEPENDENTS_NAMED).join(", ") + more;
}

async function secretsOf({ operator }: CommandContext) {
  const { secrets = [] } = await operator.secrets.list();
  return secrets.map(({ name, version, updated, updated_by = null, users }) => {
    const { roles = [], principals = [] } = users;
    return { name, version, updated: timeOf(updated), updated_by, roles, principals };
  });
}

function usersText({ roles = [], principals = [] }: rimrock.SecretUsers): string {
  return [
    "operators",
    ...roles.map((role) => `team ${role}`),
    ...principals.map((name) => `user ${name}`),
  ].join(", ");
}
