import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { claimWorkDirectory } from "../../../agent/host/stored/machine-identity.ts";

test("a work directory is refused if both the machine id and the address differ", () => {
  const meta = mkdtempSync(join(tmpdir(), "rimrock-identity-"));
  onTestFinished(() => rmSync(meta, { recursive: true }));
  const claim = (machineId, ip) => claimWorkDirectory(meta, { machineId, ip }).error;
  expect(claim("first", "10.0.0.1")).toBeUndefined();
  expect(claim("first", "10.0.0.2")).toBeUndefined();
  expect(claim("reinstalled", "10.0.0.2")).toBeUndefined();
  expect(claim(undefined, "10.0.0.3")).toBeUndefined();
  expect(claim("second", "10.0.0.3")).toMatch(/last used on another machine \(10.0.0.2\)/);
  rmSync(join(meta, "machine"));
  expect(claim("second", "10.0.0.3")).toBeUndefined();
});
