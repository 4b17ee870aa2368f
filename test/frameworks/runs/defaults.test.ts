import { expect, test } from "vitest";
import { openShell } from "../api/shell.ts";

test.each(["run", "run --detach"])(
  "%s takes the token's role, numbers its instances, and reads a bare number as seconds",
  async (command) => {
    const { cluster, start } = await openShell();
    const token = await cluster.token({ kind: "framework", principal: "ci", roles: ["batch"] });
    const seen: string[] = [];
    cluster.onLaunch = (task) => {
      const variables = task.info.command?.environment?.variables ?? [];
      const [id, instance] = variables.map(({ name, value }) => `${name}=${value}`);
      seen.push(`${task.info.resources?.[0]?.allocation_info?.role} ${instance}`);
      expect(id).toMatch(/^RIMROCK_RUN_ID=w/);
      task.end("TASK_FINISHED");
    };
    const environment = { RIMROCK_TOKEN: token };
    const line = `${command} --instances 2 --timeout 3600 -- w`;
    const { code, err } = await start(line, { environment }).end();
    expect(code, err).toBe(0);
    await cluster.advance(1_000);
    expect(seen.sort()).toEqual(["batch RIMROCK_RUN_INSTANCE=1", "batch RIMROCK_RUN_INSTANCE=2"]);
  },
);
