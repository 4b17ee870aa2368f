/** `rimrock acl`: the access lists of one cluster. */

import { aclsJson } from "../../../worker/api/rights/acl-json.ts";
import type { Acls } from "../../../worker/api/rights/acls.ts";
import { REQUEST_BYTES } from "../../../worker/protocol/limits.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { ok } from "../../../worker/std/result.ts";
import { decodeText } from "../../options/text-files.ts";
import { checkedAcls, putAcls, readAcls } from "../toolkit/access/acl-file.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  EXIT_FAILED,
  failUsage,
  oneOperand,
} from "../toolkit/command.ts";
import { readHidden } from "../toolkit/terminal/hidden-input.ts";
import { counted, printable, printJson, warn } from "../toolkit/terminal/print.ts";

const show = defineCommand({
  name: "acl show",
  summary: "Print the access control lists (ACLs) as Mesos JSON",
  examples: ["rimrock acl show"],
  run: async (_values, context) => printJson(context, await context.operator.acls.get()),
});

const set = defineCommand({
  name: "acl set",
  summary: "Replace the access control lists with those in a JSON file",
  description: `FILE uses the Mesos ACL format; "-" reads standard input. Access lists further restrict what
each credential may do, but never restrict the administrator. A framework that loses permission
for one of its roles is disconnected. To remove all lists, use a file that contains {}.`,
  operands: { kind: "words", placeholder: "FILE" },
  examples: ["rimrock acl set acls.json"],
  run: async (_values, context) => {
    const acls = await aclsAt(
      context,
      oneOperand(context, 'specify one JSON file with access lists, or "-" for standard input'),
    );
    await putAcls(context.operator, acls);
    const { permissive, lists } = acls;
    for (const list of ["register_agents", "register_frameworks", "run_tasks"] as const) {
      if (permissive || lists[list]?.length) continue;
      warn(
        context,
        `the access list ${list} has no entries and "permissive" is false, so this action is denied to everyone except the administrator`,
      );
    }
    const names = Object.keys(lists);
    const sentence = `set ${counted(names.length, "access list")}; requests that match no entry are ${permissive ? "allowed" : "denied"}`;
    return printDone(context, sentence, { permissive, lists: names });
  },
});

const check = defineCommand({
  name: "acl check",
  summary: "Check whether a principal may perform an action, and show why",
  description: `ACTION is the name of an access list or an action, such as run_tasks or KILL_TASK. OBJECT is
what the action applies to: a role, a Unix user, a principal or a path. Prints one result for
each kind of credential that the principal has. Exits with 0 if any of them is allowed,
otherwise 1.`,
  flags: {
    principal: {
      kind: "text",
      placeholder: "NAME",
      help: "identity to check (default: an anonymous caller)",
    },
    kind: { kind: "text", placeholder: "KIND", help: "assume a credential of this kind" },
    role: { kind: "texts", placeholder: "ROLE", help: "assume a framework token with this role" },
    file: {
      kind: "text",
      placeholder: "FILE",
      help: "check against the lists in this file instead of the cluster's",
    },
  },
  operands: { kind: "words", placeholder: "ACTION [OBJECT]" },
  examples: [
    "rimrock acl check run_tasks root --principal batch",
    "rimrock acl check view_flags --principal ann --file acls.json",
  ],
  run: async ({ principal, kind, role: roles, file }, context) => {
    const [action, object, extra] = context.operands.words;
    if (action === undefined || extra !== undefined)
      return failUsage(
        "specify an action and optionally its object, such as: rimrock acl check run_tasks root --principal batch",
      );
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
  if (context.keyboard.isTerminal)
    failUsage('"-" reads standard input, but nothing is piped in; specify a file instead');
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
