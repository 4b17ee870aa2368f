import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, expect, test } from "vitest";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";

afterAll(() => cleanUp());

test.each(["rimrock", "rimrock-agent"])(
  "%s waits 5 s for each address of a host, those of IPv4 first",
  (name) => {
    const atExit = join(temporaryDirectory(), "at-exit.cjs");
    const values = `[require("net").getDefaultAutoSelectFamilyAttemptTimeout(),
      require("dns").getDefaultResultOrder()]`;
    writeFileSync(
      atExit,
      `process.on("exit", () => require("fs").writeSync(1, "\\n" + JSON.stringify(${values})));`,
    );
    const program = fileURLToPath(new URL(`../../../agent/bin/${name}.mjs`, import.meta.url));
    const said = execFileSync(process.execPath, [
      "--require",
      atExit,
      program,
      name === "rimrock" ? "help" : "--help",
    ]);
    expect(JSON.parse(said.toString().split("\n").at(-1) ?? "")).toEqual([5_000, "ipv4first"]);
  },
);
