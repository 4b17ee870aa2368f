import { expect, test } from "vitest";
import { startScene } from "./scene.ts";

async function startTeams() {
  const s = await startScene([], { secure: true, nowMs: Date.now() });
  const tokenOf = (principal: string) =>
    s.cluster.token({ kind: "framework", principal, roles: [principal] });
  return { ...s, web: await tokenOf("web"), data: await tokenOf("data") };
}

test("a team can neither use another's role, nor change, start or follow its jobs", async () => {
  const { web, data, ...s } = await startTeams();
  await s.save([{ name: "early", role: "data", parents: ["a"] }], data);
  await s.save([{ role: "web" }], web);
  expect([
    await s.save([{ name: "b", role: "web" }], data),
    await s.save([{ role: "data" }], data),
    await s.save([{ name: "b", role: "data", parents: ["a"] }], data),
    await s.command({ type: "RUN", name: "a" }, data),
  ]).toEqual([
    "403 Not authorized to use the role 'web'.",
    "403 Not authorized to change the job 'a'.",
    "403 Not authorized to use the job 'a' as a parent.",
    "404 There is no job 'a'.",
  ]);
  await s.command({ type: "MARK_SUCCESS", name: "a" }, web);
  expect([s.history(), s.history("early")]).toMatchObject([[{ by: "web" }], []]);
});

test("each launch needs the author's rights, until another caller saves the job", async () => {
  const { web, ...s } = await startTeams();
  await s.save([{ role: "web" }], web);
  const acls = { run_tasks: [{ principals: { values: ["web"] }, users: { type: "NONE" } }] };
  await s.cluster.site.json("/acls", { method: "PUT", body: acls });
  expect(await s.command({ type: "RUN", name: "a", input: { arguments: ["x"] } }, web)).toMatch(
    /^403/,
  );
  await s.command({ type: "RUN", name: "a" });
  await s.save([{ role: "web" }]);
  await s.command({ type: "RUN", name: "a" });
  await s.cluster.advance(1_000);
  expect(s.history()).toMatchObject([
    { state: "FAILED", attempts: [{ state: "TASK_ERROR" }] },
    { state: "RUNNING" },
  ]);
});
