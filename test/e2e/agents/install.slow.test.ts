import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { runsAllCases, sample } from "../../support/repetitions.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  startCluster,
  startProcess,
  succeed,
  type TestProcess,
  until,
} from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";

afterEach(endEverything);

const textOf = ({ out, err }: TestProcess): string => [...out, ...err].join("\n");

/** The installer defaults to cgroups, which need root. */
const [containerizer, given] = requirement("cgroups").missing
  ? ["process", "--containerizer process"]
  : ["cgroups", ""];

/** `curl | sh -s -- ...`, as the README says it. */
function install(url: string, options: string, env: Readonly<Record<string, string>> = {}) {
  return startProcess("sh", ["-c", `curl -fsSL ${url}/agent/install | sh -s -- ${options}`], {
    env,
  });
}

test("a machine is installed from the control plane, and its agent joins under its name", async () => {
  const { url } = await startCluster({ agents: 0 });
  const root = newFolder();
  const work = newFolder();
  const options = `--root ${root} --name rack1-07 --router 127.0.0.1:0 --router-trusted-proxy 192.0.2.1,192.0.2.8/29 --attributes 'rack:r1;note:it'\\''s "A"' --work-dir ${work} ${given}`;
  const dry = install(url, `${options} --dry-run`);
  expect(await dry.ended, textOf(dry)).toBe(0);
  expect(textOf(dry)).toMatch(/would install the agent as .*\/opt\/rimrock\/rimrock-agent.mjs/);
  expect(textOf(dry)).toMatch(/KillMode=process/);
  expect(existsSync(join(root, "opt"))).toBe(false);

  const installed = install(url, options, { HTTPS_PROXY: 'http://p"x:1' });
  expect(await installed.ended, textOf(installed)).toBe(0);
  expect(JSON.parse(readFileSync(join(root, "etc/rimrock/agent.json"), "utf8"))).toEqual({
    master: url,
    hostname: "rack1-07",
    router: "127.0.0.1:0",
    "router-trusted-proxy": "192.0.2.1,192.0.2.8/29",
    attributes: `rack:r1;note:it's "A"`,
    "work-dir": work,
    containerizer,
  });
  expect(readFileSync(join(root, "etc/rimrock/agent.env"), "utf8")).toBe(
    'HTTPS_PROXY="http://p\\"x:1"\n',
  );
  const unit = readFileSync(join(root, "etc/systemd/system/rimrock-agent.service"), "utf8");
  expect(unit).toMatch(/^ExecStart=\/usr\/local\/bin\/rimrock-agent --config \/etc\/rimrock\//m);
  expect(unit).toMatch(/^RestartPreventExitStatus=20$/m);
  expect(statSync(join(root, "usr/local/bin/rimrock-agent")).mode & 0o777).toBe(0o755);

  const agent = startProcess(process.execPath, [
    join(root, "opt/rimrock/rimrock-agent.mjs"),
    ...["--config", join(root, "etc/rimrock/agent.json"), "--resources", "cpus:1;mem:64"],
  ]);
  await until(() => /registered as/.test(textOf(agent)), {
    what: () => `the installed agent joins:\n${textOf(agent)}`,
    unless: () => agent.child.exitCode !== null,
  });
  const list = rimrock(["agent", "list", "--master", url]);
  expect(await list.ended).toBe(0);
  expect(textOf(list)).toContain("rack1-07");
});

test("an upgrade keeps the configuration, and --uninstall removes all but the work directory", async () => {
  const { url } = await createCluster();
  const root = newFolder();
  const first = install(url, `--root ${root} --name a --no-upgrades --keep-secrets ${given}`);
  expect(await first.ended, textOf(first)).toBe(0);
  const config = join(root, "etc/rimrock/agent.json");
  expect(await install(url, `--root ${root} --name b ${given}`).ended).toBe(0);
  expect(JSON.parse(readFileSync(config, "utf8"))).toMatchObject({
    hostname: "b",
    "no-upgrades": true,
    "keep-secrets": true,
  });
  const own = JSON.stringify({ master: url, hostname: "mine" });
  writeFileSync(config, own);
  writeFileSync(join(root, "opt/rimrock/rimrock-agent.mjs"), "old");
  const again = install(url, `--root ${root}`);
  expect(await again.ended, textOf(again)).toBe(0);
  expect(textOf(again)).toContain(`${config} is unchanged`);
  expect(readFileSync(config, "utf8")).toBe(own);
  expect(statSync(join(root, "opt/rimrock/rimrock-agent.mjs")).size).toBeGreaterThan(100_000);

  const removed = install(url, `--root ${root} --uninstall`);
  expect(await removed.ended, textOf(removed)).toBe(0);
  expect(execFileSync("find", [root, "-type", "f"], { encoding: "utf8" })).toBe("");
});

test.each(
  sample(1, [
    ["/var/lib/rimrock-agent", {}],
    ["/srv/my work", { "work-dir": "/srv/my work" }],
    ["/srv/work", { work_dir: "/srv/work" }],
  ]),
)("--uninstall lists the volumes in %s, and never calls them deletable", async (work, config) => {
  const { url } = await createCluster();
  const root = newFolder();
  const uninstall = async () => {
    mkdirSync(join(root, "etc/rimrock"), { recursive: true });
    writeFileSync(join(root, "etc/rimrock/agent.json"), JSON.stringify({ master: url, ...config }));
    const removed = install(url, `--root ${root} --uninstall`);
    expect(await removed.ended, textOf(removed)).toBe(0);
    return textOf(removed);
  };
  expect(await uninstall()).toContain(`${root}${work} was kept; delete it`);
  const volume = join(root, work, "volumes/roles/marathon/db#data");
  mkdirSync(volume, { recursive: true });
  writeFileSync(join(volume, "rows"), "1\n");
  const said = await uninstall();
  expect(said).toMatch(/only copy of their data:\n +\d\S*\t.*db#data\n.*remove/s);
  expect(said).not.toContain("delete");
  expect(readFileSync(join(volume, "rows"), "utf8")).toBe("1\n");
});

if (runsAllCases)
  test("a later option is added to the earlier ones, and to those written by hand", async () => {
    const { url } = await createCluster();
    const [root, work] = [newFolder(), newFolder()];
    const config = join(root, "etc/rimrock/agent.json");
    mkdirSync(join(root, "etc/rimrock"), { recursive: true });
    const kept = {
      master: url,
      hostname: "a",
      containerizer: "process",
      resources: "cpus:1;mem:64",
    };
    writeFileSync(config, JSON.stringify({ ...kept, work_dir: work }));
    const read = () => JSON.parse(readFileSync(config, "utf8"));
    const router = "127.0.0.1:0";
    await succeed(install(url, `--root ${root} --router ${router}`));
    expect(read()).toEqual({ ...kept, work_dir: work, router });
    await succeed(install(url, `--root ${root} --work-dir ${work}/b`));
    expect(read()).toEqual({ ...kept, "work-dir": `${work}/b`, router });

    writeFileSync(config, "{");
    const broken = install(url, `--root ${root} --name b`);
    expect([await broken.ended, readFileSync(config, "utf8")]).toEqual([1, "{"]);
    expect(textOf(broken)).toContain(`${config} is not valid JSON`);
  });

test.skipIf(containerizer !== "cgroups")(
  "a missing OCI runtime is shown, and stops nothing",
  async () => {
    const { url } = await createCluster();
    const root = newFolder();
    mkdirSync(join(root, "etc/rimrock"), { recursive: true });
    const config = { master: url, containerizer, "oci-runtime": "none" };
    writeFileSync(join(root, "etc/rimrock/agent.json"), JSON.stringify(config));
    const installed = install(url, `--root ${root}`);
    expect(await installed.ended, textOf(installed)).toBe(0);
    expect(textOf(installed)).toMatch(/warning +OCI runtime +images run without Docker's defaults/);
  },
);

test("a FAILED check or an unknown argument installs nothing", async () => {
  const { url } = await createCluster();
  const root = newFolder();
  const wrong = install(url, `--root ${root} --resources 'cpus:-1'`);
  expect(await wrong.ended).toBe(1);
  expect(textOf(wrong)).toMatch(/FAILED +options +resources in .*cpus/);
  expect(textOf(wrong)).toMatch(/nothing was installed; fix the FAILED checks, turn off/);
  const unknown = install(url, `--root ${root} --nmae x`);
  expect(await unknown.ended).toBe(1);
  expect(textOf(unknown)).toContain("unknown option '--nmae'; see --help");
  const forced = install(url, `--root ${root} --resources 'cpus:-1' --force ${given}`);
  expect(await forced.ended, textOf(forced)).toBe(0);
  expect(existsSync(join(root, "etc/rimrock/agent.json"))).toBe(true);
});

test("half a script does nothing", async () => {
  const { url } = await createCluster();
  const root = newFolder();
  const script = await (await fetch(`${url}/agent/install`)).text();
  const path = join(root, "half.sh");
  writeFileSync(path, script.slice(0, script.lastIndexOf('main "$@"')));
  const half = startProcess("sh", [path, "--root", join(root, "target")]);
  expect(await half.ended).toBe(0);
  expect(textOf(half)).toBe("");
  expect(existsSync(join(root, "target"))).toBe(false);
});
