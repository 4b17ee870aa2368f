/** The control plane restarts at every point of a deployment with a step and a shared volume. */
import { expect, test } from "vitest";
import { openProject } from "./project.ts";
import { app } from "./shell.ts";

const APPS = [
  app("db", { cmd: "db" }),
  app("web", { cmd: "v1", dependencies: ["db"], rimrock: { before: "migrate" } }),
];

test.each(["before", "after"])(
  "a crash %s any call runs a step once, on one volume",
  async (when) => {
    for (let crashAt = 0, calls = 1; crashAt < calls; crashAt++) {
      const it = await openProject();
      const { cluster } = it;
      const { onLaunch } = cluster;
      cluster.onLaunch = (task) => {
        onLaunch(task);
        if (task.info.command.value === "migrate") task.end("TASK_FINISHED");
      };
      calls = 0;
      let hasCrashed = false;
      cluster.network = async (call) => {
        if (hasCrashed) throw new Error("down");
        if (calls++ !== crashAt) return await call();
        if (when === "after") await call();
        hasCrashed = true;
        throw new Error("down");
      };
      const apps = APPS.map((each) => ({
        ...each,
        volumes: [{ shared: "d", path: "d" }],
      }));
      await cluster.request("POST", "/services", { id: "/shop", apps });
      await cluster.advance(5_000);
      hasCrashed = false;
      cluster.network = (call) => call();
      if (calls > crashAt) calls++;
      cluster.restartFramework();
      await cluster.restartMaster();
      await cluster.advance(120_000);
      expect([crashAt, it.launched, (await it.volumes()).length]).toEqual([
        crashAt,
        ["db", "migrate", "v1"],
        1,
      ]);
    }
  },
  180_000,
);
