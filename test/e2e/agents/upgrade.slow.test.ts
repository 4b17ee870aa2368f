/** `rimrock agent upgrade` on an installed agent, in a closed cluster behind an access policy. */
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { PASS, says, startDeployment, startPolicy } from "../closed-deployment.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  startProcess,
  succeed,
  textOf,
  until,
} from "../harness.ts";

afterEach(endEverything);

/** Does what the unit asks of systemd. */
const SERVICE_MANAGER = 'while "$@"; [ $? = 75 ]; do :; done';

test("an agent returns from a release that crashes, takes a good one, and keeps its task", async () => {
  const { origin, admin, call, served } = await startDeployment();
  await call("POST", "/clusters", { name: "b" });
  const policy = { carriesSockets: true };
  const url = `${await startPolicy(origin, policy)}/c/b`;
  const [root, work] = [newFolder(), newFolder()];
  const env = { RIMROCK_HEADERS: `X-Pass: ${PASS}` };
  const { token } = await call("POST", "/c/b/tokens", { kind: "join" });
  const options = `--root ${root} --work-dir ${work} --name n1 --containerizer process --join ${token}`;
  const install = `curl -fsS -H "$RIMROCK_HEADERS" ${url}/agent/install | sh -s -- ${options}`;
  await succeed(startProcess("sh", ["-c", install], { env }));
  const unit = readFileSync(join(root, "etc/systemd/system/rimrock-agent.service"), "utf8");
  const [, given = ""] = /^ExecStart=\S+ (.*)$/m.exec(unit) ?? [];
  const args = `${given} --header @/etc/rimrock/headers`.replaceAll("/etc/", `${root}/etc/`);
  const file = join(root, "opt/rimrock/rimrock-agent.mjs");
  const old = readFileSync(file, "utf8");
  const agent = startProcess("sh", [
    "-c",
    SERVICE_MANAGER,
    "sh",
    process.execPath,
    file,
    ...args.split(" "),
  ]);
  await says(agent, /registered as/);
  const command = (...words: string[]) =>
    rimrock(words, { env: { ...env, RIMROCK_MASTER: url, RIMROCK_TOKEN: admin } });
  const script = `echo once >>${root}/starts; until [ -e ${root}/end ]; do sleep 0.2; done`;
  const task = command("run", "--", "sh", "-c", script);
  await until(() => existsSync(join(root, "starts")), { what: () => textOf(task) });

  served.suffix = "process.exit(3);\n";
  const failed = command("agent", "upgrade", "n1", "--trial", "1h");
  expect(await failed.ended).toBe(1);
  expect(textOf(failed)).toContain(
    "failed: the new agent exited with status 3; the previous version is still running",
  );
  expect(readFileSync(file, "utf8") === old).toBe(true);

  served.suffix = "// The next release, ünïcödé.\n";
  const { out } = await succeed(command("agent", "upgrade", "--all", "--trial", "0s"));
  expect(out.slice(1)).toEqual(["n1 (S0): upgrading", "n1 (S0): upgraded", "1 upgraded"]);
  expect(readFileSync(file, "utf8") === old + served.suffix).toBe(true);
  expect(statSync(file).mode & 0o777).toBe(0o644);
  expect(readdirSync(join(root, "opt/rimrock"))).toEqual(["rimrock-agent.mjs"]);

  expect(textOf(agent)).not.toContain("using long polling");
  policy.carriesSockets = false;
  served.suffix = "// A release whose trial goes by polls.\n";
  await succeed(command("agent", "upgrade", "--all", "--trial", "0s"));
  await says(agent, /using long polling/);
  expect(readFileSync(file, "utf8") === old + served.suffix).toBe(true);

  writeFileSync(join(root, "end"), "");
  await succeed(task);
  expect(readFileSync(join(root, "starts"), "utf8")).toBe("once\n");
}, 140_000);
