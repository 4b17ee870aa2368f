/** A team's Python executor gets the access that its runs have, and no more. */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { installWithExecutor } from "../../compat/python/pool-venv.ts";
import { pythonLayer } from "../../compat/python/python-layer.ts";
import { type FakeGpu, GpuMachine } from "../../support/gpu-machine.ts";
import { PASSWORD, startImageRegistry, USER } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import {
  atEnd,
  endEverything,
  freePort,
  newFolder,
  ROOT,
  rimrock,
  says,
  startCluster,
  startProcess,
  succeed,
} from "../harness.ts";

const [cgroups, venv] = [requirement("cgroups"), requirement("python-venv")];
const needs = cgroups.missing ? cgroups : venv;
const tokens = { admin: "", lab: "", guest: "" };
const paths = { shared: "", models: "", closed: "" };
let url: string;
let python: string;
let inImage: { image: string; image_secret: string };

const envOf = (who: keyof typeof tokens) => ({ RIMROCK_MASTER: url, RIMROCK_TOKEN: tokens[who] });
const admin = async (...args: string[]) =>
  (await succeed(rimrock(args, { env: envOf("admin") }))).out.join("");

/** Confined tasks have a /tmp and a /var/tmp of their own. */
function openFolder(): string {
  const folder = newFolder("/srv");
  chmodSync(folder, 0o755);
  return folder;
}

async function addMachine(gpus: readonly FakeGpu[]): Promise<void> {
  const machine = new GpuMachine(openFolder(), gpus);
  const [first, ...rest] = [
    ...[...machine.through, process.execPath, join(ROOT, "agent/bin/rimrock-agent.mjs")],
    ...["--master", url, "--work-dir", openFolder(), "--port", String(await freePort())],
    ...["--join", await admin("token", "create", "--kind", "join"), "--containerizer", "cgroups"],
    ...["--resources", "cpus:2;mem:2048", "--shared-dirs", paths.shared],
  ];
  await says(startProcess(first, rest, { env: machine.env }), /registered/);
}

async function setSecret(name: string, value: string, role: string): Promise<void> {
  const file = join(newFolder(), name);
  writeFileSync(file, value);
  await admin("secret", "set", name, "--from-file", file, "--role", role);
}

async function startSite(): Promise<void> {
  const root = openFolder();
  for (const name of ["shared", "models", "closed"] as const) {
    paths[name] = join(root, name);
    mkdirSync(paths[name]);
    chmodSync(paths[name], 0o777);
    writeFileSync(join(paths[name], "note"), `${name}\n`);
  }
  const cluster = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
  url = cluster.url;
  tokens.admin = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
  await Promise.all([
    addMachine([]),
    addMachine([{ uuid: "GPU-t4", minor: 0, name: "Tesla T4", memory: 15_360 }]),
    addMachine([{ uuid: "GPU-h100", minor: 0, name: "NVIDIA H100 (PCIe)", memory: 81_559 }]),
  ]);
  await admin("isolation", "set", "strict");
  await admin("isolation", "share", "lab");
  await admin("isolation", "allow", `${paths.models}:ro`);
  for (const team of ["lab", "guest"] as const)
    tokens[team] = await admin("token", "create", "--team", team);

  const registry = await startImageRegistry();
  atEnd(() => registry.close());
  registry.push("private/python:1", { layers: [pythonLayer()] });
  const auths = { [registry.host]: { auth: btoa(`${USER}:${PASSWORD}`) } };
  await setSecret("login", JSON.stringify({ auths }), "lab");
  await setSecret("db", '{"password": "swordfish"}\n', "lab");
  inImage = { image: `${registry.host}/private/python:1`, image_secret: "login" };
}

/** What the script prints, or the error: first as a run, then in a worker. */
async function outcomes(who: keyof typeof tokens, script: string, options: object = {}) {
  const given = { role: who === "admin" ? "lab" : who, ...options };
  const args = [join(ROOT, "test/compat/python/needs.py"), script, JSON.stringify(given)];
  const { out } = await succeed(startProcess(python, args, { env: envOf(who) }));
  return out.map((line) => JSON.parse(line));
}

const both = (expected: string | RegExp) =>
  Array(2).fill(typeof expected === "string" ? expected : expect.stringMatching(expected));
/** The image has a shell, but no other programs. */
const accessTo = (path: string) =>
  `if true 2>/dev/null >${path}/$$.$MESOS_EXECUTOR_ID; then echo write
  elif [ -r ${path}/note ]; then echo read; else echo none; fi`;
const print = (file: string) => `read -r line <${file}; echo "$line"`;

describe.skipIf(needs.missing)(needs.title("a worker, like a run,"), { timeout: 100_000 }, () => {
  beforeAll(async () => {
    [python] = await Promise.all([installWithExecutor(), startSite()]);
  }, 300_000);
  afterAll(endEverything);

  test.each([
    ["lab", "no image", "write"],
    ["guest", "no image", "read"],
    ["lab", "an image", "none"],
    ["admin", "an image", "write"],
  ] as const)("of %s with %s has this access to a shared directory: %s", async (who, kind, may) => {
    const options = kind === "an image" ? inImage : {};
    expect(await outcomes(who, accessTo(paths.shared), options)).toEqual(both(may));
  });

  test.each(["no image", "an image"])("gets volumes and secrets with %s", async (kind) => {
    const files = ["models/note", "key", "keys/db"].map((it) => print(`$MESOS_SANDBOX/${it}`));
    const script = [accessTo("$MESOS_SANDBOX/models"), 'echo "$DB"', ...files].join("\n");
    const options = {
      volumes: [`${paths.models}:models:ro`, { secret: "db:password", path: "key" }],
      secrets: { DB: "db:password" },
      secret_files: { "keys/db": "db" },
      ...(kind === "an image" && inImage),
    };
    const expected = 'read\nswordfish\nmodels\nswordfish\n{"password": "swordfish"}';
    expect(await outcomes("lab", script, options)).toEqual(both(expected));
  });

  test("runs as the user that it names, and by default not as root", async () => {
    expect(await outcomes("lab", "id -un")).toEqual(both("nobody"));
    expect(await outcomes("admin", "id -un", { user: "daemon" })).toEqual(both("daemon"));
  });

  test.each([
    ["another team's secret", () => ({ secrets: { DB: "db" } }), /[sS]ecret 'db'/],
    ["a missing secret", () => ({ secret_files: { key: "none" } }), /[sS]ecret 'none'/],
    ["another team's login", () => inImage, /[sS]ecret 'login'/],
    ["a closed path", () => ({ volumes: [`${paths.closed}:in`] }), /not allow the host path/],
    ["a read-only path", () => ({ volumes: [`${paths.models}:in`] }), /not allow writing/],
    ["another user", () => ({ user: "daemon" }), /as user 'daemon'/],
    ["root", () => ({ user: "root" }), /not allow running as root/],
  ])("is refused %s", async (_, options, message) => {
    expect(await outcomes("guest", "true", options())).toEqual(both(message));
  });

  test("fails with the agent's reason if a secret lacks the key", async () => {
    expect(await outcomes("lab", "true", { secrets: { DB: "db:other" } })).toEqual(both(/'other'/));
  });

  test.each([
    [{ gpu_model: "t4" }, "GPU-t4"],
    [{ gpu_model: "100 (pcie)" }, "GPU-h100"],
    [{ gpu_memory: "80G" }, "GPU-h100"],
  ])("with %j gets %s", async (options, gpu) => {
    const seen = await outcomes("lab", "echo $RIMROCK_GPUS", { gpus: 1, ...options });
    expect(seen).toEqual(both(gpu));
  });
});
