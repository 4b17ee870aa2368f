/** `rimrock/compose`: a program applies a Compose file, with the protections of the command. */

import { expect, test, vi } from "vitest";
import { errorLine } from "../../agent/cli/toolkit/terminal/error-line.ts";
import { applyCompose, planCompose } from "../../agent/compose/index.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { OperationError } from "../../worker/sdk/operation.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { app, WITH_VOLUME } from "../frameworks/api/shell.ts";
import { open } from "./recorded.ts";

const web = (keys, rest = "") => `services:\n  web: {image: web, ${keys}}\n${rest}`;
const withMode = (mode) => web(`environment: {MODE: ${mode}}`);
const onVolume = (key) => web(`volumes: [${key}:/data]`, `volumes: {${key}: {}}\n`);

async function openProgram(text: string, files = {}) {
  const project = await open(text, files);
  const { cluster, folder, withDocker } = project;
  const { edge, admin: token } = cluster.site;
  const transport = inProcessTransport((request) => edge.fetch(request));
  const operator = new Operator({ master: cluster.url, credentials: { token }, transport });
  const calling =
    (operation) =>
    (options = {}) =>
      withDocker(async () => {
        const result = operation(operator, { files: [`${folder}/compose.yaml`], ...options });
        let isSettled = false;
        void Promise.allSettled([result]).then(() => (isSettled = true));
        while (!isSettled) await cluster.until(cluster.advance(1_000));
        return await result;
      });
  return {
    ...project,
    command: project.apply,
    apply: calling(applyCompose),
    plan: calling(planCompose),
  };
}

test("a program deploys what the command would, and returns once it runs", async () => {
  const { apply, command, get } = await openProgram(withMode("a"));
  const result = await apply();
  expect(result).toMatchObject({ project: "/shop", deployment: { state: "succeeded" } });
  expect((await get("web")).counts.ready).toBe(1);
  expect((await command()).out).toContain("No changes");
  expect((await apply()).deployment).toBeUndefined();
});

test("a plan changes nothing, and names the fields as the file does", async () => {
  const { apply, plan, write, stored } = await openProgram(withMode("a"));
  await apply();
  write("compose.yaml", withMode("b"));
  const { plan: planned, deployment } = await plan();
  expect(planned.services[0].fields).toMatchObject([{ field: "environment.MODE", after: "b" }]);
  expect([deployment, (await stored("web")).env]).toEqual([undefined, { MODE: "a" }]);
});

test("a failed deployment rejects, with the reason", async () => {
  const { apply, write, cluster, stored } = await openProgram(withMode("a"));
  await apply();
  const { onLaunch } = cluster;
  cluster.onLaunch = (task) => {
    onLaunch(task);
    if (JSON.stringify(task.info.command).includes("broken"))
      task.end("TASK_FAILED", "no such mode");
  };
  write("compose.yaml", withMode("broken"));
  await expect(apply()).rejects.toThrow(/failed, and deployment \S+ rolls it back.*no such mode/s);
  expect((await stored("web")).env).toEqual({ MODE: "a" });
});

test("the error has each mistake of the file", async () => {
  const { apply } = await openProgram(web("restart: sometimes"));
  const error = await apply().catch((it) => it);
  expect(SchedulerError.is(error, "REFUSED")).toBe(true);
  expect(error.message).toMatch(/has 1 error; nothing was changed\nservices.web.restart: must be/);
});

test("a missing file, an empty list or an unknown option is a clear error", async () => {
  const { apply, folder } = await openProgram(withMode("a"));
  for (const files of [[], "compose.yaml"])
    await expect(apply({ files })).rejects.toThrow("files must be a list of paths");
  await expect(apply({ dryRun: true })).rejects.toThrow("there is no option 'dryRun'");
  const error = await apply({ files: [`${folder}/none.yaml`] }).catch((it) => it);
  expect([error.code, error.message]).toEqual([
    "REFUSED",
    `${folder}/none.yaml cannot be read (ENOENT)`,
  ]);
});

test("a service that fits no machine needs 'anyway'", async () => {
  const { apply, services } = await openProgram(
    web("deploy: {resources: {reservations: {cpus: 99}}}"),
  );
  await expect(apply()).rejects.toThrow(
    "cannot run on this cluster; to override that, pass 'anyway'",
  );
  expect((await services.list()).services).toEqual([]);
});

test("data is left behind only with a confirmation, and each warning arrives once", async () => {
  const { apply, write, stored } = await openProgram(onVolume("old"));
  await apply();
  const before = await stored("web");
  write("compose.yaml", onVolume("new"));
  await expect(apply()).rejects.toThrow(/empty volumes.*or pass 'confirm'/);
  await expect(apply({ confirm: () => false })).rejects.toThrow("canceled");
  expect(await stored("web")).toEqual(before);
  const warnings = [];
  await apply({ confirm: () => true, onWarning: (it) => warnings.push(it) });
  expect(warnings.filter((it) => it.includes("rimrock volume rename"))).toHaveLength(1);
  expect(warnings).toContainEqual(expect.stringMatching(/shop.web: .* no longer be mounted/));
});

test("a service that the file lacks is removed, and its volume is kept", async () => {
  const { apply, deploy, volumes, running } = await openProgram(withMode("a"));
  await deploy({ id: "/shop", apps: [app("db", WITH_VOLUME)] });
  const questions = [];
  await apply({ confirm: ({ text }) => questions.push(text) > 0 });
  expect([questions, running().length, (await volumes()).length]).toEqual([
    ["Delete /shop/db?"],
    1,
    1,
  ]);
});

test("an aborted call changes nothing", async () => {
  const { apply, services } = await openProgram(withMode("a"));
  await expect(apply({ signal: AbortSignal.abort() })).rejects.toMatchObject({ code: "ABORTED" });
  expect((await services.list()).services).toEqual([]);
});

test("a project's service is shown as a file that changes nothing", async () => {
  const { apply, run, start } = await openProgram(onVolume("old"));
  await apply();
  const input = JSON.parse((await run("service show /shop/web --yaml --json")).out);
  expect(input).toMatchObject({ name: "/shop/web", image: expect.stringContaining("web@") });
  expect((await start("apply -f - --plan", { input }).end()).out).toContain("No changes");
});

test("without a callback, warnings go to the console", async () => {
  const { apply } = await openProgram(web("volumes: [/data], scale: 2"));
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  await apply();
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("which is lost"));
  warn.mockRestore();
});

test("the command adds no hint of its own to an operation's error", () => {
  const message = "Not authorized to use role '*'. Name a role of your token.";
  expect(errorLine(new OperationError(message))).toBe(`rimrock: ${message}`);
});
