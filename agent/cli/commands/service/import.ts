import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import type { Imported, MarathonExport } from "../../../../worker/protocol/services/answers.ts";
import { defineCommand, fail, oneOperand } from "../../toolkit/command.ts";
import { counted, printable, warn } from "../../toolkit/terminal/print.ts";
import { anywayFlag, change, changeFlags } from "./changes.ts";
import { readMarathon } from "./marathon-source.ts";

export const importServices = defineCommand({
  name: "service import",
  summary: "Import apps, pods and groups from a Marathon server",
  description: `SOURCE is Marathon's URL, or a file with Marathon's response to GET /v2/groups. Marathon is
not changed: its tasks keep running until you stop them there. To authenticate, set
MARATHON_USER and MARATHON_PASSWORD, or MARATHON_TOKEN.

If some definitions cannot be imported, the command lists them with the reason, deploys the
rest and exits with 1. It is safe to run the command again.`,
  flags: {
    group: { kind: "text", placeholder: "GROUP", help: "import only this group or service" },
    role: { kind: "text", placeholder: "TEAM", help: "run the imported services in this team" },
    suspended: { kind: "switch", help: "import the services with 0 instances" },
    replace: { kind: "switch", help: "overwrite existing services whose definitions differ" },
    ...changeFlags,
    ...anywayFlag,
  },
  operands: { kind: "words", placeholder: "SOURCE" },
  examples: [
    "rimrock service import http://marathon.example:8080 --plan",
    "rimrock service import groups.json --group /shop --suspended",
  ],
  run: async (values, context) => {
    const { group = "/", role, suspended, replace } = values;
    const source = oneOperand(context, "specify Marathon's URL or a file");
    const found = within(await readMarathon(context, source), group);
    if (found.services.length === 0) fail(`there are no apps or pods in the group ${group}`);
    if (Buffer.byteLength(JSON.stringify(found)) > REQUEST_BYTES)
      fail("the definitions are too large for one request; import them in parts, with --group");
    let skipped: Imported["skipped"] = [];
    const code = await change(context, values, async (how) => {
      const imported = await context.operator.services.import(found, {
        ...how,
        role,
        suspended,
        replace,
      });
      skipped = imported.skipped;
      for (const { id, why } of imported.notes) warn(context, printable(`${id}: ${why}`));
      for (const { id, why } of skipped) warn(context, printable(`skipped ${id}: ${why}`));
      return imported;
    });
    return skipped.length === 0
      ? code
      : fail(`${counted(skipped.length, "definition")} could not be imported`);
  },
});

function within({ services, groups }: MarathonExport, group: string): MarathonExport {
  const folder = (id: unknown): string => `/${id}/`.replace(/\/+/g, "/");
  const isInside = (id: unknown): boolean => folder(id).startsWith(folder(group));
  return {
    services: services.filter(({ id }) => isInside(id)),
    groups: groups.filter(({ id }) => isInside(id) || folder(group).startsWith(folder(id))),
  };
}
