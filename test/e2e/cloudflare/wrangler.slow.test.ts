import { isAscii } from "node:buffer";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { unstable_readConfig } from "wrangler";
import { workerSettings } from "../../../agent/dev/control-plane.ts";
import { Keys, newRootSecret } from "../../../worker/auth/keys.ts";
import { signAdminToken, verifyToken } from "../../../worker/auth/tokens.ts";
import { REHEARSAL_SECRET } from "../../../worker/objects/rehearsal.ts";
import { Secret } from "../../../worker/std/secret.ts";
import { API_TOKEN, Platform } from "../../access/deploy/platform.ts";
import { dryRun, startUpload } from "../../bench/start/upload.ts";
import { requirement } from "../../support/require.ts";
import { startBatch } from "../batch.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  rimrock,
  says,
  startAgent,
  startProcess,
  succeed,
  textOf,
  until,
} from "../harness.ts";
import { serveWorker } from "./deploy-button.ts";

afterEach(endEverything);

test("the local control plane runs the Worker as wrangler.toml deploys it", () => {
  const toml = readFileSync(join(ROOT, "wrangler.toml"), "utf8");
  const text = (name: string): string | undefined =>
    new RegExp(`^${name} = "(.*)"$`, "m").exec(toml)?.[1];
  const flags = /^compatibility_flags = (\[.*\])$/m.exec(toml)?.[1] ?? "";
  const objects = [...toml.matchAll(/^name = "(\w+)"\nclass_name = "(\w+)"$/gm)];
  const sqlite = toml.match(/(?<=^new_sqlite_classes = ).*/gm)?.flatMap((list) => JSON.parse(list));
  expect({
    compatibilityDate: text("compatibility_date"),
    compatibilityFlags: JSON.parse(flags),
    durableObjects: Object.fromEntries(
      objects.map(([, name, className = ""]) => [
        name,
        { className, useSQLite: sqlite?.includes(className) },
      ]),
    ),
  }).toEqual(workerSettings);
});

test("a deployment keeps its log, without a line for each poll", () => {
  const { observability } = unstable_readConfig({ config: join(ROOT, "wrangler.toml") });
  const logs = { enabled: true, invocation_logs: false };
  expect(observability).toEqual({ enabled: true, logs });
});

test("a framework runs its tasks on `wrangler dev`, which serves the agent too", async () => {
  const port = await freePort();
  const wrangler = startProcess(
    process.execPath,
    [
      join(ROOT, "node_modules/wrangler/bin/wrangler.js"),
      ...["dev", "--port", String(port), "--ip", "127.0.0.1", "--persist-to", newFolder()],
      ...["--inspector-port", String(await freePort()), "--show-interactive-dev-session=false"],
    ],
    { env: { WRANGLER_SEND_METRICS: "false", CI: "true" } },
  );
  const url = `http://127.0.0.1:${port}`;
  // Wrangler builds the whole package first, which is no part of the server's time to start.
  await says(wrangler, /Starting local server/, { withinMs: Infinity });
  await until(
    () =>
      fetch(`${url}/health`).then(
        ({ ok }) => ok,
        () => false,
      ),
    {
      what: () => `wrangler dev answers:\n${[...wrangler.out, ...wrangler.err].join("\n")}`,
      withinMs: 120_000,
      unless: () => wrangler.child.exitCode !== null,
    },
  );
  const page = await (await fetch(`${url}/ui/tasks/a/b.c`)).text();
  expect(await (await fetch(url + /src="([^"]+)"/.exec(page)?.[1])).text()).toContain(
    "Sign in to Rimrock",
  );
  const script = await (await fetch(`${url}/agent/install`)).text();
  const agentFile = Buffer.from(
    await (await fetch(`${url}/agent/rimrock-agent.mjs`)).arrayBuffer(),
  );
  expect(script).toContain(`digest=${createHash("sha256").update(agentFile).digest("hex")}`);
  startAgent(url, newFolder(), ["--resources", "cpus:1;mem:512"]);
  const batch = startBatch(
    url,
    new Map([
      ["good", "echo good"],
      ["bad", "exit 7"],
    ]),
  );
  const ends = await batch.untilAllEnded(20_000);
  expect(ends.get("good")?.state).toBe("TASK_FINISHED");
  expect(ends.get("bad")?.message).toBe("Command exited with status 7");
  await batch.end();
  // A commit of this size is compressed, by a module that Wrangler's bundle must leave reachable.
  const weights = Array.from({ length: 200 }, (_, at) => ({ role: `role-${at}`, weight: 2 }));
  const weighed = await fetch(`${url}/weights`, { method: "PUT", body: JSON.stringify(weights) });
  expect(weighed.status).toBe(200);
});

test("wrangler uploads one small script of one-byte characters, which warms up", async () => {
  const upload = await dryRun(ROOT);
  const files = readdirSync(upload).filter((name) => name !== "README.md");
  expect(files).toEqual(["worker.mjs"]);
  const script = readFileSync(join(upload, "worker.mjs"));
  expect(isAscii(script)).toBe(true);
  // Both plans allow 64 MiB. The Free plan's earlier limit was 3 MB after compression.
  expect(gzipSync(script).length).toBeLessThan(3e6);
  // Stack traces in the log have only the script's own names.
  expect(script.includes("function toResponse(")).toBe(true);

  const variables = { RIMROCK_SECRET: newRootSecret().reveal(), RIMROCK_PLAN: "free" };
  const { urls, output } = await startUpload(upload, { variables });
  const whoami = async (secret: string): Promise<number> => {
    const token = await signAdminToken(new Keys([new Secret(secret)]));
    const headers = { Authorization: `Bearer ${token.reveal()}` };
    return (await fetch(`${urls[0]}/whoami`, { headers })).status;
  };
  expect([await whoami(REHEARSAL_SECRET), await whoami(variables.RIMROCK_SECRET)]).toEqual([
    401, 200,
  ]);
  expect(output()).not.toContain("could not warm up");
});

const pinned = (folder: string) => {
  const lock = JSON.parse(readFileSync(join(ROOT, folder, "package-lock.json"), "utf8"));
  return lock.packages["node_modules/wrangler"].version;
};
const CURRENT = `Using wrangler ${pinned("agent/deploy/current-wrangler")}`;
const FALLBACK = `Using wrangler ${pinned(".")}, because`;
const isNodeOld = process.versions.node.localeCompare("22.19", "en", { numeric: true }) < 0;
const oldest = requirement("oldest-node");

// In this file because they build dist/ too, and tests of one file run in turn.
describe("on this Node", () => deployTests(process.env.PATH, isNodeOld ? FALLBACK : CURRENT));
describe.skipIf(oldest.missing)(oldest.title("on the oldest supported Node"), () =>
  deployTests(`${process.env.RIMROCK_OLDEST_NODE}:${process.env.PATH}`, FALLBACK),
);

function deployTests(PATH: string, announcement: string) {
  // With another HOME, npm must still find its registry and its cache.
  const npmSetting = (name: string) =>
    execFileSync("npm", ["config", "get", name], { encoding: "utf8" }).trim();
  const tools = {
    PATH,
    npm_config_userconfig: npmSetting("userconfig"),
    npm_config_cache: npmSetting("cache"),
  };

  test("`npm run deploy` asks for a login, and uses the one that `npx wrangler login` saves", async () => {
    const platform = new Platform();
    const api = await platform.listen();
    onTestFinished(() => void api.close());
    const home = newFolder();
    const env = {
      ...tools,
      ...{ HOME: home, XDG_CONFIG_HOME: home, TMPDIR: home, WRANGLER_CACHE_DIR: home },
      ...{ CLOUDFLARE_API_BASE_URL: api.url, CLOUDFLARE_API_TOKEN: "" },
      ...{ CLOUDFLARE_API_KEY: "", CLOUDFLARE_ACCOUNT_ID: "", npm_config_update_notifier: "false" },
      ...{ WRANGLER_SEND_METRICS: "false", WRANGLER_SEND_ERROR_REPORTS: "false" },
      // These must not affect the installation of wrangler.
      ...{ npm_config_omit: "optional", npm_config_prefix: home },
    };
    const deploy = async () => {
      const run = startProcess("npm", ["run", "deploy"], { env });
      await run.ended;
      return textOf(run);
    };
    const refusal = await deploy();
    expect(refusal).toContain(announcement);
    expect(refusal).toContain("You are not logged in to Cloudflare");
    mkdirSync(join(home, ".wrangler/config"), { recursive: true });
    writeFileSync(
      join(home, ".wrangler/config/default.toml"),
      `oauth_token = "${API_TOKEN}"\nexpiration_time = "2999-01-01T00:00:00.000Z"\nrefresh_token = "unused"\nscopes = ["account:read"]\n`,
    );
    const output = await deploy();
    expect(output).toContain("Cloudflare account account-1");
    expect(output).not.toContain("installing");
  });

  test("`npm run deploy` with the real wrangler saves the token at Ctrl-C, and leaves no secret behind", async () => {
    const platform = new Platform();
    platform.addOldRelease();
    const api = await platform.listen();
    onTestFinished(() => void api.close());
    const home = newFolder();
    const env = {
      ...tools,
      ...{ HOME: home, XDG_CONFIG_HOME: home, TMPDIR: home, WRANGLER_CACHE_DIR: home },
      ...{ CLOUDFLARE_API_BASE_URL: api.url, CLOUDFLARE_API_TOKEN: API_TOKEN },
      ...{ CLOUDFLARE_API_KEY: "", CLOUDFLARE_ACCOUNT_ID: "", npm_config_update_notifier: "false" },
      ...{ WRANGLER_SEND_METRICS: "false", WRANGLER_SEND_ERROR_REPORTS: "false" },
      // These must have no effect.
      ...{
        WRANGLER_LOG: "debug",
        WRANGLER_LOG_SANITIZE: "false",
        WRANGLER_CI_OVERRIDE_NAME: "other",
      },
    };
    const run = startProcess("npm", ["run", "deploy", "--", "--open", "agents", "--images"], {
      env,
    });
    // Ctrl-C at wrangler's last call, and again while the command checks what has arrived.
    let subdomain: Promise<unknown> | undefined;
    platform.intercept = (request) => {
      const isLast = request.method === "POST" && request.url.endsWith("/subdomain");
      if (isLast) subdomain = request.json();
      if (subdomain) process.kill(-run.pid, "SIGINT");
      return isLast ? new Promise(() => {}) : undefined;
    };
    await run.ended;
    expect(textOf(run)).toContain(announcement);
    expect(textOf(run)).toContain("safe to run this again");
    expect(await subdomain).toEqual({ enabled: true, previews_enabled: false });

    const { RIMROCK_SECRET = "", ...variables } = platform.environment();
    expect(variables).toEqual({
      RIMROCK_POLICY: "priority",
      RIMROCK_OPEN: "agents",
      RIMROCK_PLAN: "paid",
      RIMROCK_PLACE: "unrestricted",
    });
    expect(platform.buckets).toEqual(["rimrock-images"]);
    expect(platform.workers.get("rimrock").bindings).toContainEqual({
      name: "IMAGES",
      type: "r2_bucket",
      bucket_name: "rimrock-images",
    });
    expect(readdirSync(ROOT).filter((name) => name.endsWith(".toml"))).toEqual(["wrangler.toml"]);
    const steps = [{ new_sqlite_classes: ["DirectoryObject", "FrameworkObject"] }];
    expect(platform.workers.get("rimrock")).toMatchObject({
      metadata: { limits: { cpu_ms: 30_000 }, migrations: { old_tag: "v1", new_tag: "v2", steps } },
    });
    // Otherwise, objects could miss a new root secret for minutes.
    expect(platform.workers.get("rimrock").metadata.code_update_strategy).toEqual(
      announcement === CURRENT ? { mode: "immediate" } : undefined,
    );
    const token = new Secret(run.out.find((line) => line.startsWith("eyJ")) ?? "");
    const keys = new Keys([new Secret(RIMROCK_SECRET)]);
    expect(await verifyToken(keys, token, undefined)).toMatchObject({ value: { kind: "admin" } });

    const files = readdirSync(home, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name));
    const holding = (text: string) => files.filter((file) => readFileSync(file).includes(text));
    expect(holding("[custom build] Running")).toHaveLength(1);
    expect(holding(token.reveal())).toEqual([join(home, "rimrock/contexts.json")]);
    expect([RIMROCK_SECRET, API_TOKEN].flatMap(holding)).toEqual([]);
    expect(textOf(run)).not.toContain(RIMROCK_SECRET);
  });

  test("a deploy button's build logs no secret, and its owner logs in with the root secret", async () => {
    const form = { RIMROCK_SECRET: newRootSecret().reveal(), RIMROCK_LOCATION: "weur" };
    const platform = new Platform();
    platform.addPlaceholder("mine", form);
    platform.isFree = true;
    const api = await platform.listen();
    onTestFinished(() => void api.close());
    const host = "mine.acme.workers.dev";
    const network = await serveWorker(host, () => platform.environment("mine"));
    const home = newFolder();
    const env = {
      ...tools,
      ...network,
      ...{ HOME: home, XDG_CONFIG_HOME: home, TMPDIR: home, WRANGLER_CACHE_DIR: home },
      ...{ CLOUDFLARE_API_BASE_URL: api.url, CLOUDFLARE_API_TOKEN: API_TOKEN },
      ...{ CLOUDFLARE_API_KEY: "", CLOUDFLARE_ACCOUNT_ID: "account-1" },
      ...{ WRANGLER_SEND_METRICS: "false", WRANGLER_SEND_ERROR_REPORTS: "false" },
      ...{ CI: "true", WORKERS_CI: "1", npm_config_update_notifier: "false" },
      ...{ WRANGLER_CI_OVERRIDE_NAME: "mine", WRANGLER_CI_MATCH_TAG: "tag" },
    };
    const build = startProcess("npm", ["run", "deploy", "--", "--free"], { env });
    const log = textOf(await succeed(build));
    expect(log).toContain(`npx rimrock login https://${host} --root-secret`);
    expect(log).not.toContain("unchecked");
    for (const secret of [form.RIMROCK_SECRET, API_TOKEN, "eyJ"]) expect(log).not.toContain(secret);
    // Nothing of .dev.vars is among them.
    expect(platform.environment("mine")).toEqual({
      ...form,
      RIMROCK_SECRET_FORMAT: "hex",
      RIMROCK_ISOLATION: "strict",
      RIMROCK_PLAN: "free",
      RIMROCK_PLACE: "unrestricted",
    });
    expect([...platform.workers]).toMatchObject([["mine", { migrationTag: "v2" }]]);

    const stranger = rimrock(["agent", "list", "--master", `https://${host}`], { env: network });
    await stranger.ended;
    expect(textOf(stranger)).toContain("Authentication required");
    const file = join(home, "secret");
    writeFileSync(file, `${form.RIMROCK_SECRET}\n`);
    const login = rimrock(["login", host, "--root-secret-file", file], { env: network });
    expect(textOf(await succeed(login))).toContain("as admin (admin)");
  });
}
