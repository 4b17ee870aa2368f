import type { KillMode } from "../../../../worker/protocol/services/answers.ts";
import { instanceName } from "../../../../worker/protocol/services/instance-name.ts";
import { canAsk, confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import { defineCommand, failUsage } from "../../toolkit/command.ts";
import { counted } from "../../toolkit/print.ts";
import { changeFlags } from "./changes.ts";
import { conclude, waitFlags } from "./wait.ts";

const OUTCOMES: { readonly [M in KillMode]: string } = {
  restart: "is being killed, and will start again",
  scale: "is being stopped, and the service shrinks",
  wipe: "is being wiped",
  replace: "is being replaced",
};

export const kill = defineCommand({
  name: "service kill",
  summary: "Restart, remove, replace or wipe instances of a service",
  description: `Name an instance as "rimrock service show" does, or by its id or a task's id. Without a
flag it starts again, on its persistent volumes if it has any.`,
  flags: {
    scale: { kind: "switch", help: "shrink the service instead" },
    replace: { kind: "switch", help: "start anew on another machine; its volumes are detached" },
    wipe: { kind: "switch", help: "destroy its volumes, and start a new instance" },
    force: changeFlags.force,
    ...waitFlags,
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "SERVICE INSTANCE..." },
  examples: ["rimrock service kill web 4c1f09ab", "rimrock service kill db 2 --replace"],
  run: async (values, context) => {
    const { services } = context.operator;
    const [id, ...names] = context.operands.words;
    if (!id || names.length === 0)
      failUsage("name a service and its instances; rimrock service show SERVICE lists them");
    const [mode = "restart", other] = (["scale", "replace", "wipe"] as const).filter(
      (it) => values[it],
    );
    if (other !== undefined) failUsage(`give --${mode} or --${other}, not both`);
    if (mode !== "scale" && (values.wait || values.timeout))
      failUsage("only --scale starts a deployment to wait for");
    if (values.wipe && !values.yes && canAsk(context)) {
      const { instances, strays } = await services.kill(id, names, { mode, plan: true });
      const { length } = [
        ...instances.flatMap(({ volumes }) => volumes),
        ...strays.filter(({ kind }) => kind === "volume"),
      ];
      if (length > 0)
        await confirmOrFail(
          context,
          `Destroy ${counted(length, "persistent volume")} of ${id} for good?`,
        );
    }
    if (values.replace && !values.yes && canAsk(context)) {
      const { instances } = await services.kill(id, names, { mode, plan: true });
      if (instances.some(({ volumes }) => volumes.length > 0))
        await confirmOrFail(context, `Start ${id} elsewhere with empty volumes, and keep the old?`);
    }
    const killed = await services.kill(id, names, { mode, force: values.force });
    for (const instance of context.json ? [] : killed.instances)
      context.terminal.out(`Instance ${instanceName(instance)} ${OUTCOMES[mode]}.\n`);
    for (const stray of context.json ? [] : killed.strays)
      context.terminal.out(`The stray ${stray.kind} ${stray.id} is being removed.\n`);
    return await conclude(context, killed, values);
  },
});
