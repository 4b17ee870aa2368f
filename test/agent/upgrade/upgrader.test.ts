import { mkdirSync } from "node:fs";
import { expect, test } from "vitest";
import { readCommandLine } from "../../../agent/options/config.ts";
import { upgradeContext } from "../../../agent/upgrade/context.ts";
import { digestOf } from "../../../agent/upgrade/installation.ts";
import { assert } from "../../../worker/std/assert.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { machine, upgraderOn } from "./machine.ts";

test.each([
  [ok("<html>"), "the download has the digest"],
  [err({ code: "STATUS", status: 502, body: "" } as const), "the download failed: status 502"],
])(
  "a wrong download changes nothing, and a restart keeps the reason: %j",
  async (download, why) => {
    const host = machine();
    const { begin, failure, restart } = upgraderOn(host, download);
    begin(digestOf("new"));
    expect(await failure()).toContain(why);
    expect(restart).not.toHaveBeenCalled();
    expect(host.files()).toEqual(["old"]);
    expect(upgraderOn(host, download).status().failure).toContain(why);
  },
);

test("a file that cannot be stored fails the upgrade", async () => {
  const host = machine();
  mkdirSync(host.start().installation.candidateFile);
  const { begin, failure } = upgraderOn(host, ok("new"));
  begin(digestOf("new"));
  expect(await failure()).toMatch(/cannot be stored as .*: EISDIR/);
});

test("a repeated request starts nothing, and a different one is refused meanwhile", async () => {
  const { begin, post, failure } = upgraderOn(machine(), ok(""));
  const statuses = ["old", "new", "new", "other"].map((text) => begin(digestOf(text)).status);
  expect(statuses).toEqual([200, 200, 200, 409]);
  await failure();
  expect(post).toHaveBeenCalledOnce();
});

test.each([
  ["--no-upgrades", "upgrades are disabled"],
  ["--die-with-parent", "its parent process"],
  ["--supervised", "a source checkout"],
])("an agent in a checkout with %s refuses, and downloads nothing", (option, why) => {
  const args = ["--master", "http://127.0.0.1:1", option];
  const read = readCommandLine({ args, env: {}, readFile: () => ok("") });
  assert(read.ok && read.value.type === "RUN", "the options are valid");
  const { obstacle } = upgradeContext(read.value.config, {});
  const { begin, post } = upgraderOn(machine(obstacle), ok("new"));
  expect(begin(digestOf("new"))).toMatchObject({ status: 409, body: expect.stringContaining(why) });
  expect(post).not.toHaveBeenCalled();
});
