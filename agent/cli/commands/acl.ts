/** `rimrock acl`: the access lists of one cluster. */

import { aclsJson } from "../../../worker/api/rights/acl-json.ts";
import type { Acls } from "../../../worker/api/rights/acls.ts";
import { REQUEST_BYTES } from "../../../worker/protocol/limits.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { ok } from "../../../worker/std/result.ts";
import { decodeText } from "../../options/text-files.ts";
import { checkedAcls, putAcls, readAcls } from "../toolkit/acl-file.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  EXIT_FAILED,
  failUsage,
  oneOperand,
} from "../toolkit/command.ts";
import { readHidden } from "../toolkit/hidden-input.ts";
import { counted, printable, printJson, warn } from "../toolkit/print.ts";

const show = defineCommand({
  name: "acl show",
  summary: "Print the access lists, in Mesos' JSON",
  examples: ["rimrock acl show"],
  run: async (_values, context) => printJson(context, await context.operator.acls.get()),
});

const set = defineCommand({
  name: "acl set",
  summary: "Replace the access lists with those of a Mesos file",
  description: `The lists narrow what each kind of credential may do; they never limit the administrator.
A framework that loses one of its roles is disconnected. "-" reads standard input, and the
file {} removes all lists.`,
  operands: { kind: "words", placeholder: "FILE" },
  examples: ["rimrock acl set acls.json"],
  run: async (_values, context) => {
    const acls = await aclsAt(context, oneOperand(context, "name one file of access lists"));
    await putAcls(context.operator, acls);
    const { permissive, lists } = acls;
    for (const list of ["register_agents", "register_frameworks", "run_tasks"] as const) {
      if (permissive || lists[list]?.length) continue;
      warn(context, `permissive is false and ${list} has no entry, so it allows nobody`);
    }
    const names = Object.keys(lists);
    const sentence = `${counted(names.length, "list")} set; what no entry matches is ${permissive ? "allowed" : "denied"}`;
    return printDone(context, sentence, { permissive, lists: names });
  },
});

const check = defineCommand({
  name: "acl check",
  summary: "Say whether a principal may take an action, and which entry decides",
  description: `ACTION is the name of a list or an action, such as run_tasks or KILL_TASK. OBJECT is a role,
a user, a principal or a path. There is one answer for each kind of credential that the
principal has. The exit code is 0 if one of them is allowed, and 1 otherwise.`,
  flags: {
    principal: { kind: "text", placeholder: "NAME", help: "the caller; anonymous if omitted" },
    kind: { kind: "text", placeholder: "KIND", help: "assume a credential of this kind" },
    role: { kind: "texts", placeholder: "ROLE", help: "assume a framework token with this role" },
    file: { kind: "text", placeholder: "FILE", help: "try these lists instead of the cluster's" },
  },
  operands: { kind: "words", placeholder: "ACTION [OBJECT]" },
  examples: [
    "rimrock acl check run_tasks root --principal batch",
    "rimrock acl check view_flags --principal ann --file acls.json",
  ],
  run: async ({ principal, kind, role: roles, file }, context) => {
    const [action, object, extra] = context.operands.words;
    if (action === undefined || extra !== undefined)
      return failUsage("name an action and its object, such as: run_tasks root --principal batch");
    const acls = file === undefined ? undefined : { json: aclsJson(await aclsAt(context, file)) };
    const question = { action, object, principal, kind, roles, acls };
    const answer = await context.operator.acls.check(question);
    const lines = (answer.verdicts ?? []).map((verdict) => verdictLine(verdict, principal));
    printDone(context, lines.join("\n"), answer);
    return answer.allowed ? 0 : EXIT_FAILED;
  },
});

export const aclCommands = [show, set, check];

async function aclsAt(context: CommandContext, place: string): Promise<Acls> {
  if (place !== "-") return readAcls(place);
  if (context.keyboard.isTerminal) failUsage("name a file, or pipe one in");
  const bytes = await readHidden(context, { prompt: "", bytesMax: REQUEST_BYTES });
  return checkedAcls(ok(decodeText(bytes)), "standard input");
}

function verdictLine(
  { allowed, kind, roles = [], reason }: rimrock.AccessVerdict,
  principal: string | undefined,
): string {
  const grant = [kind ?? "no stored credential", ...roles].join(", ");
  const who = principal === undefined ? "anonymous" : `${principal} (${grant})`;
  return printable(`${allowed ? "allowed" : "denied"} for ${who}: ${reason}`);
}
