/** Rimrock's own version: where it is written, and where users see it. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { version } from "../../package.json";
import { Yard } from "../records/lists/yard.ts";
import { FakeCli } from "./cli/fake-cli.ts";

test.each([
  ["worker/protocol/user-agent.ts", `VERSION = "${version}"`],
  ["worker/sdk/python/pyproject.toml", `version = "${version}"`],
  ["worker/sdk/python/rimrock/_http.py", `"rimrock/${version}"`],
  ["worker/sdk/cpp/include/rimrock/http.h", `"rimrock/${version}"`],
  ["docs/examples/curl/offers.sh", `rimrock/${version} `],
  ["docs/guides/upgrading.md", `\n## ${version}\n`],
])("%s has the version of package.json", (file, text) => {
  expect(readFileSync(file, "utf8").includes(text), `missing: ${text}`).toBe(true);
});

test("an agent that reports no version is of 0.1.0, and Mesos' version stays", async () => {
  const yard = await Yard.start();
  expect((await yard.run("version")).out.split("\n").slice(1)).toEqual([
    expect.stringMatching(`: ${version} \\(.*Mesos API 1.12.0\\)$`),
    "1 agent: 0.1.0",
    "",
  ]);
  expect(await yard.json("version")).toMatchObject({
    master: "1.12.0",
    master_rimrock: version,
    agents: { "0.1.0": 1 },
  });
  expect((await yard.run("agent list")).out).toMatch(/ VERSION .*\n.* 0\.1\.0 /);
  const versions = { version: "1", rimrock_version: "0.1.0" };
  expect(await yard.json("agent list")).toMatchObject([versions]);
  expect(await yard.json("agent show S0")).toMatchObject(versions);
});

test("agent list filters on a control plane of 0.1.0, which rejects the version's field", async () => {
  const cli = new FakeCli();
  const agent = { id: "S1", hostname: "old", state: "ACTIVE", total: {}, allocated: {} };
  cli.master.other = ({ url }) =>
    url.includes("rimrock_version")
      ? new Response("unknown field", { status: 400 })
      : Response.json({ agents: [{ ...agent, attributes: {} }] });
  expect(await cli.run("agent", "list", "--name", "old")).toBe(0);
  expect(cli.out).toMatch(/\(ALLOCATED\) +ATTRIBUTES\nS1 +old /);
});

function masterWith(versions: object): FakeCli {
  const cli = new FakeCli();
  cli.master.other = ({ url }) => {
    if (url.endsWith("/version")) return Response.json(versions);
    if (url.endsWith("/api/v1")) return Response.json({ type: "GET_VERSION" });
    return new Response("not for you", { status: 403 });
  };
  return cli;
}

test("version tells a master that has no version of Rimrock", async () => {
  const cli = masterWith({ version: "1.12.0" });
  expect(await cli.run("version")).toBe(0);
  expect(cli.out).toMatch(/: Rimrock 0.1.0, or Mesos \(Mesos API 1.12.0\)\n$/);
});

test("version says why it cannot list the agents", async () => {
  const cli = masterWith({ version: "1.12.0", rimrock_version: "0.3.0", git_sha: "abc" });
  expect(await cli.run("version")).toBe(0);
  expect(cli.out).toMatch(/: 0.3.0 \(commit abc, Mesos API 1.12.0\)\nagents: not for you/);
});
