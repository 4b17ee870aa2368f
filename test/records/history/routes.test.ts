import { describe, expect, test } from "vitest";
import { describeConfigErrors, readConfig } from "../../../worker/config/config.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";
import { historyContract } from "./contract.ts";
import { Scene } from "./scene.ts";

describe("the master object", () => historyContract({ source: "object", start: Scene.start }));

test("a wrong request is refused with what to send", async () => {
  const site = await TestDeployment.start();
  const wrong = {
    "tasks?state=done": "finished",
    "tasks?cursor=42": "next",
    "tasks?limit=0": "1 to 1000",
    "tasks?source=database": "DATABASE_URL",
    "audit?role=web": "role",
    "agents?types=task.failed": "agent.added",
  };
  for (const [path, hint] of Object.entries(wrong))
    await expect(site.json(`/history/${path}`)).rejects.toThrow(new RegExp(`^400 .*${hint}`));
});

test("an open realm for reads does not open the audit", async () => {
  const site = await TestDeployment.start({ openRealms: ["readonly"] });
  expect(await site.status("/history/tasks")).toBe(200);
  expect(await site.status("/history/audit")).toBe(401);
});

test.each([
  [{ DATABASE_URL: "postgresql://u:hush@ep-1.aws.neon.tech/db?sslmode=require" }, /^$/],
  [{ DATABASE_URL: "mysql://u:hush@ep-1.aws.neon.tech/db" }, /must look like/],
  [{ DATABASE_URL: "postgresql://u:hush@db.example.com/db" }, /neon\.tech/],
  [{ RIMROCK_HISTORY_RETENTION: "6m" }, /a day or more/],
  [{ RIMROCK_HISTORY_FLUSH_INTERVAL: "soon" }, /from 1secs/],
])("the settings %j are checked without repeating the password", (variables, expected) => {
  const config = readConfig(variables);
  const text = config.ok ? "" : describeConfigErrors(config.error);
  expect(text).toMatch(expected);
  expect(text).not.toContain("hush");
});
