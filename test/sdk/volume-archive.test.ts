import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { Operator } from "../../worker/sdk/operator.ts";
import { verified } from "../../worker/sdk/volume-operations/archive.ts";

test("an archive passes only if it is whole and undamaged", async () => {
  const whole = gzipSync(randomBytes(300_000));
  const read = (...pieces) => buffer(verified(ReadableStream.from(pieces), { name: "data" }));
  expect(whole.equals(await read(whole.subarray(0, 999), whole.subarray(999)))).toBe(true);
  const damaged = Buffer.from(whole).fill(0, 500, 600);
  for (const pieces of [[], [whole.subarray(0, -4)], [damaged], [whole.subarray(1), whole, whole]])
    await expect(read(...pieces)).rejects.toThrow("is incomplete");
});

test("a download that is read after a garbage collection is whole", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc");
  const whole = randomBytes(300_000);
  const server = createServer((_, response) => response.end(whole));
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const operator = new Operator({ master: `http://127.0.0.1:${server.address().port}/c/blue` });
  const archive = await operator.volumes.download("data");
  // Finalizers run in a later turn of the event loop than the collection.
  for (let turn = 0; turn < 5; turn++) {
    collect();
    await setTimeout(5);
  }
  const read = await buffer(archive);
  expect(read.length).toBe(whole.length);
  expect(read.equals(whole)).toBe(true);
});
