/** A disk that fills up is announced, and traced to its largest volume. */
import { expect, test } from "vitest";
import { surveyDisks } from "../../../worker/sdk/attention/disks.ts";
import { systemClock } from "../../../worker/sdk/clock.ts";
import { TestAgent } from "../support/agent.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const FULL = [machine("a", 8, { attributes: "disk.pressure:80" })];

test("each higher level has an event, and so has the end of the pressure", async () => {
  const { cluster, cli } = await openProject([]);
  const level = (value: number) => ({ name: "disk.pressure", type: "SCALAR", scalar: { value } });
  const attributes = [level(80)];
  const agent = new TestAgent(cluster, { hostname: "a", ip: "10.0.0.1", attributes });
  cluster.agents.push(agent);
  await cluster.settle();
  for (const levels of [[90], [80], []]) {
    agent.disconnect();
    attributes.splice(0, 1, ...levels.map(level));
    agent.reconnect();
    await cluster.advance(5_000);
  }
  const { out } = await cli("events --since 1h --type agent.disk_filling,agent.disk_freed");
  expect(out.match(/\d+ % full|disk space again/g)).toEqual([
    "80 % full",
    "90 % full",
    "disk space again",
  ]);
});

test("status names the largest volume that the agent can measure", async () => {
  const { apply, operator, cluster, cli } = await openProject(FULL);
  const volumes = [{ name: "data", size: 10 }];
  await apply(...["small", "large", "unknown"].map((id) => app(id, { volumes })));
  const get = async (route, query) => {
    if (route !== "GET /volumes/usage") return operator.records.read(route, query);
    if (query.id.includes("unknown")) throw new Error("the agent is too old");
    return { used_mb: query.id.includes("large") ? 2_048 : 1 };
  };
  const [concern] = await cluster.until(surveyDisks(get, systemClock));
  expect(concern.why).toMatch(
    /service \/shop\/large in the default team of services, uses 2 GB, and has reserved 10 MB/,
  );
  expect((await cli("status")).out).toContain("agent a is filling up");
});
