import { expect, test } from "vitest";
import { Checkout } from "./checkout.ts";

const NEON = "postgresql://u:hush@ep-1.aws.neon.tech/db";

test("DATABASE_URL is uploaded as a secret, only with --history, and upgrades keep it", async () => {
  const checkout = new Checkout();
  checkout.environment.DATABASE_URL = NEON;
  await checkout.run("--location weur");
  expect(checkout.platform.environment()).not.toHaveProperty("DATABASE_URL");
  expect(await checkout.run("--history")).not.toContain("hush");
  await checkout.run();
  expect(checkout.worker.bindings).toContainEqual({
    name: "DATABASE_URL",
    type: "secret_text",
    text: NEON,
  });
});

test.each([
  ["", "needs the environment variable"],
  ["hush", "must look like"],
  ["postgresql://u:hush@127.0.0.1/db", "neon.tech"],
])("--history refuses the URL '%s'", async (url, sentence) => {
  const checkout = new Checkout();
  checkout.environment.DATABASE_URL = url;
  const output = await checkout.unchanged("--location weur --history");
  expect(output).toContain(sentence);
  expect(output).not.toContain("hush");
});
