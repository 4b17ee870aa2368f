/** Which surroundings count as `nohup`. */
import { expect, test } from "vitest";
import { looksLikeNohup } from "../../../agent/system/hang-up.ts";

test.each([
  ["nohup rimrock", "linux", "OTHER OTHER OTHER", undefined, true],
  ["nohup rimrock", "darwin", "TERMINAL OTHER OTHER", undefined, true],
  ["a program that runs nohup", "linux", "PROGRAM PROGRAM PROGRAM", "/usr/bin/nohup", true],
  ["rimrock", "darwin", "TERMINAL TERMINAL TERMINAL", undefined, false],
  ["rimrock <in >out", "linux", "OTHER OTHER TERMINAL", undefined, false],
  ["rimrock >out 2>&1", "linux", "TERMINAL OTHER OTHER", undefined, false],
  ["rimrock 2>&1 | tee", "darwin", "TERMINAL PROGRAM PROGRAM", undefined, false],
  ["a program that runs rimrock", "linux", "OTHER PROGRAM PROGRAM", "/usr/bin/node", false],
])("%s on %s", (_, platform, streams, startedAs, expected) => {
  expect(looksLikeNohup({ platform, streams: streams.split(" "), startedAs })).toBe(expected);
});
