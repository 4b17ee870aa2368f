import { randomBytes } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { verified } from "../../worker/sdk/volume-operations/archive.ts";

test("an archive passes only if it is whole and undamaged", async () => {
  const whole = gzipSync(randomBytes(300_000));
  const read = (...pieces) => buffer(verified(ReadableStream.from(pieces), { name: "data" }));
  expect(whole.equals(await read(whole.subarray(0, 999), whole.subarray(999)))).toBe(true);
  const damaged = Buffer.from(whole).fill(0, 500, 600);
  for (const pieces of [[], [whole.subarray(0, -4)], [damaged], [whole.subarray(1), whole, whole]])
    await expect(read(...pieces)).rejects.toThrow("is incomplete");
});
