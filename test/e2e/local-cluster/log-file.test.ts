import { mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { finished } from "node:stream/promises";
import { expect, test } from "vitest";
import { openLogFile } from "../../../agent/dev/control-plane.ts";

test("a log on a full disk drops lines without failing its caller", async () => {
  const log = openLogFile("/dev/full");
  for (let line = 0; line < 3; line++) log.write("lost\n");
  log.end();
  await expect(finished(log)).resolves.toBeUndefined();
});

test("a log appends to an existing file", async () => {
  const path = join(mkdtempSync(join(tmpdir(), "rimrock-log-")), "a.log");
  for (const line of ["one\n", "two\n"]) {
    const log = openLogFile(path);
    log.end(line);
    await finished(log);
  }
  expect(readFileSync(path, "utf8")).toBe("one\ntwo\n");
});
