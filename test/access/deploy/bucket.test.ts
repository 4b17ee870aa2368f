import { expect, test } from "vitest";
import { Checkout } from "./checkout.ts";

const bucket = { RIMROCK_OUTPUT_BUCKET: "https://s3.example/logs", RIMROCK_OUTPUT_KEY: "id:hush" };

test("the bucket's key is deployed as a secret, and an upgrade needs it no more", async () => {
  const checkout = new Checkout();
  Object.assign(checkout.environment, bucket);
  expect(await checkout.run("--location weur")).not.toContain("hush");
  for (const name of Object.keys(bucket)) delete checkout.environment[name];
  await checkout.run();
  expect(checkout.platform.environment()).toMatchObject(bucket);
  const key = checkout.worker.bindings.find(({ name }) => name === "RIMROCK_OUTPUT_KEY");
  expect(key?.type).toBe("secret_text");
});

test.each([
  ["KEY", ""],
  ["KEY", "hush"],
  ["BUCKET", ""],
  ["BUCKET", "s3://logs"],
  ["BUCKET", "http://s3.example/logs"],
  ["BUCKET", "https://id:hush@s3.example/logs"],
  ["BUCKET", "https://s3.example/logs?hush"],
  ["REGION", "eu/west"],
  ["TAIL", "5MB"],
  ["TAIL", "100"],
])("RIMROCK_OUTPUT_%s=%s is refused before anything changes", async (name, text) => {
  const checkout = new Checkout();
  Object.assign(checkout.environment, bucket, { [`RIMROCK_OUTPUT_${name}`]: text });
  const output = await checkout.unchanged("--location weur");
  expect(output).toContain(`RIMROCK_OUTPUT_${name}`);
  expect(output).not.toContain("hush");
});
