import { existsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { PASS, says, startDeployment, startPolicy } from "../closed-deployment.ts";
import { endEverything, newFolder, rimrock, startProcess, succeed, textOf } from "../harness.ts";

afterEach(endEverything);

test("a machine is installed, joins, is revoked, and returns with its task", async () => {
  const { origin, admin, call } = await startDeployment();
  await call("POST", "/clusters", { name: "b" });
  const url = `${await startPolicy(origin)}/c/b`;
  const [root, work] = [newFolder(), newFolder()];
  const config = join(root, "etc/rimrock/agent.json");
  const newToken = async () => (await call("POST", "/c/b/tokens", { kind: "join" })).token;
  const install = (options: string) =>
    startProcess("sh", [
      "-c",
      `curl -fsS -H 'X-Pass: ${PASS}' ${url}/agent/install | sh -s -- --root ${root} ${options}`,
    ]);
  const header = `@${root}/etc/rimrock/headers`;
  const start = (...args: string[]) =>
    startProcess(
      process.execPath,
      [
        join(root, "opt/rimrock/rimrock-agent.mjs"),
        "--config",
        config,
        "--header",
        header,
        ...args,
      ],
      {
        env: { RIMROCK_HEADERS: `X-Other: ${PASS}` },
      },
    );

  const token = await newToken();
  await says(install(`--join ${token}`), /returned a web page.*--header/);
  writeFileSync(join(root, "pass"), `\ufeff# From Windows\r\nX-Pass: ${PASS}\r\n`, "utf16le");
  const options = `--name rack1-07 --work-dir ${work} --containerizer process --resources 'cpus:1;mem:512' --header @${root}/pass`;
  const refused = install(`${options} --join ${token.slice(0, -4)}`);
  expect([await refused.ended, existsSync(config)]).toEqual([1, false]);
  expect(textOf(refused)).toMatch(/FAILED +credentials +the join token is not valid/);
  const installed = await succeed(install(`${options} --join ${token}`));

  const agent = start();
  const registered = await says(agent, /registered as \S+/);
  for (const path of [config, header.slice(1), join(work, "meta/machine-key")])
    expect(statSync(path).mode & 0o777).toBe(0o600);
  const env = { RIMROCK_TOKEN: admin, RIMROCK_MASTER: `${origin}/c/b` };
  const run = rimrock(["run", "--", "sh", "-c", "env; echo listed $?; sleep 1000"], { env });
  await says(run, /listed 0/);
  const agentApi = `/c/b/agent/${registered.split(" ")[2]}/api/v1`;
  const flags = JSON.stringify(await call("POST", agentApi, { type: "GET_FLAGS" }));
  // The command would give up on an unreachable task.
  run.child.kill("SIGSTOP");

  await succeed(rimrock(["token", "revoke", "rack1-07"], { env }));
  await says(agent, /key was revoked.*--join; tasks keep running/);
  agent.child.kill("SIGTERM");
  await agent.ended;
  await succeed(install(`--join ${await newToken()}`));
  writeFileSync(join(root, "pass"), "X-Pass: wrong");
  const stopped = start("--header", `@${root}/pass`);
  await says(stopped, /redirects to .* login page/);
  stopped.child.kill("SIGTERM");
  await stopped.ended;
  expect(await says(start(), /registered as \S+/)).toBe(registered);
  expect((await call("GET", "/c/b/tasks")).tasks).toMatchObject([{ state: "TASK_RUNNING" }]);
  const shown = [flags, ...[installed, agent, run].map(textOf)].join();
  for (const secret of [PASS, token]) expect(shown).not.toContain(secret);
});
