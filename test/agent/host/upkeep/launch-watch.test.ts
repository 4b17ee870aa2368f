import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { LaunchWatch } from "../../../../agent/host/upkeep/launch-watch.ts";
import { requirement } from "../../../support/require.ts";
import {
  empty,
  fill,
  fillWithFiles,
  smallDisk,
  unmountSmallDisks,
} from "../../../support/small-disk.ts";

const folders: string[] = [];
afterEach(() => {
  unmountSmallDisks();
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

function temporaryDirectory(): string {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-launch-"));
  folders.push(folder);
  return folder;
}

function lab(directory: string, makeRoom: () => void = () => {}) {
  const told: (string | undefined)[] = [];
  const processes = { errno: undefined as string | undefined, tried: 0 };
  const watch = new LaunchWatch({
    directory,
    report: (obstacle) => void told.push(obstacle),
    makeRoom: async () => makeRoom(),
    log: () => {},
    tryProcess: async () => {
      processes.tried++;
      return processes.errno;
    },
  });
  return { watch, told, processes };
}

const root = requirement("root");
describe.skipIf(root.missing)(root.title("a small disk"), () => {
  test.each([
    { what: "bytes", use: fill, obstacle: /^the disk of .* is full \(ENOSPC\)$/ },
    { what: "inodes", use: fillWithFiles, obstacle: /has no inodes left \(ENOSPC\)$/ },
  ])("without $what is reported as an obstacle, once, until some are free", async (each) => {
    const disk = smallDisk(temporaryDirectory(), { megabytes: 8, inodes: 500 });
    const { watch, told } = lab(disk);
    await watch.check();
    expect(told).toEqual([]);
    each.use(disk);
    await watch.check();
    await watch.check();
    expect(told).toEqual([expect.stringMatching(each.obstacle)]);
    empty(disk);
    await watch.check();
    expect(told.slice(1)).toEqual([undefined]);
  });

  test("that can be cleared blocks launches until it is", async () => {
    const disk = smallDisk(temporaryDirectory(), { megabytes: 8 });
    const { watch, told } = lab(disk, () => empty(disk));
    fill(disk);
    await watch.check();
    expect(told).toEqual([expect.any(String), undefined]);
  });

  test("needs twice the room to be trusted again", async () => {
    // One megabyte is the least; this one has one and a half, and then three.
    const half = smallDisk(temporaryDirectory(), { megabytes: 3 });
    const { watch, told } = lab(half);
    writeFileSync(join(half, "a"), Buffer.alloc(1_500_000));
    await watch.check();
    expect(told).toEqual([]);
    fill(half);
    await watch.check();
    empty(half);
    await watch.check();
    expect(told).toHaveLength(1);
    rmSync(join(half, "a"));
    await watch.check();
    expect(told.at(-1)).toBe(undefined);
  });
});

test("failed launches share one trial process, retried until it starts", async () => {
  const { watch, told, processes } = lab(temporaryDirectory());
  await watch.check();
  expect(processes.tried).toBe(0);
  processes.errno = "ENOMEM";
  for (let at = 0; at < 100; at++) watch.launchFailed();
  await watch.check();
  expect(told).toEqual(["the agent cannot start new processes (ENOMEM)"]);
  expect(processes.tried).toBe(1);
  processes.errno = undefined;
  await watch.check();
  await watch.check();
  expect(told.slice(1)).toEqual([undefined]);
  expect(processes.tried).toBe(2);
});

test("a launch that failed for its own reasons does not block others", async () => {
  const folder = temporaryDirectory();
  const told: unknown[] = [];
  const more = { report: (what: unknown) => void told.push(what), makeRoom: async () => {} };
  const watch = new LaunchWatch({ directory: folder, log: () => {}, ...more });
  watch.launchFailed();
  await watch.check();
  expect(told).toEqual([]);
});
