import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import type { Imported, MarathonExport } from "../../../../worker/protocol/services/answers.ts";
import { defineCommand, fail, oneOperand } from "../../toolkit/command.ts";
import { counted, printable, warn } from "../../toolkit/print.ts";
import { anywayFlag, change, changeFlags } from "./changes.ts";
import { readMarathon } from "./marathon-source.ts";

export const importServices = defineCommand({
  name: "service import",
  summary: "Take over the apps, pods and groups of a Marathon",
  description: `SOURCE is Marathon's URL, or a file with its answer to /v2/groups. Marathon is only read:
its tasks run on until you stop them there. Its credentials come from MARATHON_USER and
MARATHON_PASSWORD, or from MARATHON_TOKEN. What cannot be taken over is listed with the
reason, the rest is deployed, and the exit code is then 1. Running it again is safe.`,
  flags: {
    group: { kind: "text", placeholder: "GROUP", help: "only this group or service" },
    role: { kind: "text", placeholder: "ROLE", help: "run them in this role instead of theirs" },
    suspended: { kind: "switch", help: "save them with 0 instances" },
    replace: { kind: "switch", help: "overwrite services that exist here and differ" },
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
    const source = oneOperand(context, "give Marathon's URL, or a file");
    const found = within(await readMarathon(context, source), group);
    if (found.services.length === 0) fail(`there are no apps or pods below ${group}`);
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
      for (const { id, why } of skipped) warn(context, printable(`${id} is left out: ${why}`));
      return imported;
    });
    return skipped.length === 0 ? code : fail(`${counted(skipped.length, "definition")} left out`);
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
