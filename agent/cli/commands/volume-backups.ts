/** `rimrock volume backup`, `backups` and `restore`. */

import { backupColumns } from "../../../worker/sdk/views/backup.ts";
import { backUpService, listBackups } from "../../../worker/sdk/volume-operations/backups.ts";
import { restoreService } from "../../../worker/sdk/volume-operations/restore.ts";
import { printDone, yesFlag } from "../toolkit/change.ts";
import { defineCommand, oneOperand } from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { agentIdOf } from "../toolkit/lookup/known-agents.ts";
import { printing, withPrompts } from "../toolkit/operation-callbacks.ts";

const operands = { kind: "words", placeholder: "SERVICE" } as const;
const memberFlag = {
  member: { kind: "integer", placeholder: "N", help: "instance number in a set", minimum: 0 },
} as const;
const fromFlag = {
  from: {
    kind: "text",
    placeholder: "SERVICE",
    help: "use the backups of another or former service",
  },
} as const;

const backup = defineCommand({
  name: "volume backup",
  summary: "Back up a service's volumes now",
  description: "Uses the service's rimrock.backup. The backup continues if you stop waiting.",
  flags: {
    ...memberFlag,
    init: { kind: "switch", help: "create the repository again if it is missing" },
    "accept-shrink": { kind: "switch", help: "count the backup as good although data is gone" },
  },
  operands,
  examples: ["rimrock volume backup /shop/db"],
  run: async ({ member, init, "accept-shrink": isAccepted }, context) => {
    const service = oneOperand(context, "specify one service");
    // An older control plane does not know the parameter.
    const options = { ...printing(context), member, init, accept_shrink: isAccepted || undefined };
    const made = await backUpService(context.operator, service, options);
    return printDone(context, `Saved backup ${made.id} of ${service}.`, { backup: made });
  },
});

const backups = defineList({
  name: "volume backups",
  changedBy: [],
  summary: "List a service's backups in its repository",
  flags: {
    ...memberFlag,
    agent: { kind: "text", placeholder: "AGENT", help: "agent that reads the repository" },
    ...fromFlag,
  },
  operands,
  examples: ["rimrock volume backups /shop/db"],
  run: async ({ member, agent: word, from }, context) => {
    const service = oneOperand(context, "specify one service");
    const agent = word && (await agentIdOf(context.operator, word));
    return printListing(context, {
      items: await listBackups(context.operator, service, {
        ...printing(context),
        member,
        agent,
        from,
      }),
      columns: backupColumns,
      empty: `${from ?? service} has no backups yet`,
    });
  },
});

const restore = defineCommand({
  name: "volume restore",
  summary: "Restart a service from a backup",
  description: `Restores into new volumes, stops the services that use the old ones, and starts them on the
new ones. The old volumes are detached and keep their data. Volumes of the service that the
backup omits start empty.

"--agent auto" uses the current agent if it is active, and otherwise chooses one that has room.`,
  flags: {
    backup: {
      kind: "text",
      placeholder: "ID",
      help: "backup to restore (default: the newest good one)",
    },
    agent: { kind: "text", placeholder: "AGENT", help: "agent to use (default: the current one)" },
    ...memberFlag,
    ...fromFlag,
    ...yesFlag,
  },
  operands,
  examples: [
    "rimrock volume restore /shop/db",
    "rimrock volume restore /shop/db --agent node2",
    "rimrock volume restore /trial/db --from /shop/db",
  ],
  run: async ({ backup: id, agent: word, member, from, yes }, context) => {
    const { operator } = context;
    const name = oneOperand(context, "specify one service");
    const agent = word === "auto" ? word : word ? await agentIdOf(operator, word) : undefined;
    const { service, superseded, ...result } = await withPrompts(context, { yes }, (callbacks) =>
      restoreService(operator, name, { ...callbacks, backup: id, agent, member, from }),
    );
    const what = `${service} from backup ${result.backup.id} of ${result.backup.time}`;
    const kept = superseded.map(({ name }) => name).join(" ");
    const next = kept && `\nTo delete the previous volumes: rimrock volume delete ${kept}`;
    return printDone(context, `Restored ${what}.${next}`, result);
  },
});

export const backupCommands = [backup, backups, restore];
