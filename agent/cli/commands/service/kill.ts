import type { KillMode } from "../../../../worker/protocol/services/answers.ts";
import { instanceName } from "../../../../worker/protocol/services/instance-name.ts";
import { confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import { defineCommand, failUsage } from "../../toolkit/command.ts";
import { counted, printable, warn } from "../../toolkit/terminal/print.ts";
import { changeFlags } from "./changes.ts";
import { serviceIdOf } from "./operands.ts";
import { conclude, waitFlags } from "./wait.ts";

const OUTCOMES: { readonly [M in KillMode]: string } = {
  restart: "is being killed and will restart",
  scale: "is being stopped, and the service is scaled down",
  wipe: "is being removed with its volumes, and will be replaced",
  replace: "is being replaced",
};

export const kill = defineCommand({
  name: "service kill",
  summary: "Restart, remove, replace or wipe instances of a service",
  description: `INSTANCE is a name from "rimrock service show", an instance ID or a task ID. By default the
instance is restarted and keeps its persistent volumes.`,
  flags: {
    scale: { kind: "switch", help: "scale the service down instead of restarting the instance" },
    replace: { kind: "switch", help: "replace the instance on another agent; detach its volumes" },
    wipe: { kind: "switch", help: "destroy the instance's volumes and start a new instance" },
    force: changeFlags.force,
    ...waitFlags,
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "SERVICE INSTANCE..." },
  examples: ["rimrock service kill web 4c1f09ab", "rimrock service kill db 2 --replace"],
  run: async (values, context) => {
    const { services } = context.operator;
    const [word, ...names] = context.operands.words;
    if (!word || names.length === 0)
      failUsage("specify a service and its instances; see: rimrock service show SERVICE");
    const [mode = "restart", other] = (["scale", "replace", "wipe"] as const).filter(
      (it) => values[it],
    );
    if (other !== undefined) failUsage(`use --${mode} or --${other}, not both`);
    if (mode !== "scale" && (values.wait || values.timeout))
      failUsage("--wait and --timeout require --scale");
    const id =
      values.wipe || values.replace ? word : await serviceIdOf(context, word, { changes: true });
    const plan =
      values.wipe || values.replace
        ? await services.kill(id, names, { mode, plan: true })
        : undefined;
    for (const advice of plan?.recovery ?? []) warn(context, printable(advice));
    if (plan && values.wipe && !values.yes) {
      const { instances, strays } = plan;
      const { length } = [
        ...instances.flatMap(({ volumes }) => volumes),
        ...strays.filter(({ kind }) => kind === "volume"),
      ];
      if (length > 0)
        await confirmOrFail(
          context,
          `Permanently destroy ${counted(length, "persistent volume")} of ${id}?`,
        );
    }
    if (plan && values.replace && !values.yes) {
      const { instances, shared_volumes } = plan;
      const shared = shared_volumes
        ? ` The project's shared volumes (${shared_volumes.join(", ")}) are replaced with empty ones for all its services.`
        : "";
      if (shared_volumes || instances.some(({ volumes }) => volumes.length > 0))
        await confirmOrFail(
          context,
          `Replace these instances of ${id} with new ones on other agents, with empty volumes?${shared} The old volumes are kept.`,
        );
    }
    const killed = await services.kill(id, names, { mode, force: values.force });
    for (const instance of context.json ? [] : killed.instances)
      context.terminal.out(`Instance ${instanceName(instance)} ${OUTCOMES[mode]}.\n`);
    if (killed.shared_volumes && !context.json)
      context.terminal.out(
        `The project restarts with empty shared volumes (${killed.shared_volumes.join(", ")}); the old ones are kept. ` +
          "To repeat a step, run: rimrock service restart STEP\n",
      );
    for (const stray of context.json ? [] : killed.strays)
      context.terminal.out(`The orphaned ${stray.kind} ${stray.id} is being removed.\n`);
    return await conclude(context, killed, values);
  },
});
