/** `runtime: nvidia`, which is older than requests for GPUs. */
import { expect, test } from "vitest";
import { parse } from "yaml";
import { open } from "./recorded.ts";

test("runtime: nvidia leaves a request as it is, and otherwise asks for the visible GPUs", async () => {
  const { apply } = await open(`services:
  asks: {image: a, runtime: nvidia, gpus: [{count: 3}], environment: [NVIDIA_VISIBLE_DEVICES=all]}
  bare: {image: a, runtime: nvidia}
  listed: {image: a, runtime: nvidia, environment: ["NVIDIA_VISIBLE_DEVICES=0,2"]}
  none: {image: a, runtime: nvidia, environment: [NVIDIA_VISIBLE_DEVICES=void]}
`);
  const { code, out, err } = await apply("--print");
  expect(code, err).toBe(0);
  expect(parse(out).apps.map(({ gpus }) => gpus)).toEqual([3, 1, 2, undefined]);
  expect(err.match(/\w+\.runtime: it gets \d/g)).toEqual([
    "bare.runtime: it gets 1",
    "listed.runtime: it gets 2",
  ]);
});

test("another runtime is rejected", async () => {
  const { apply } = await open("services:\n  web: {image: a, runtime: runsc}\n");
  const { code, err } = await apply("--print");
  expect([code, err]).toEqual([1, expect.stringContaining("web.runtime: is not supported")]);
});
