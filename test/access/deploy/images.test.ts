import { expect, test } from "vitest";
import { Checkout } from "./checkout.ts";

const bucketOf = ({ worker }: Checkout) => worker.bindings.find(({ name }) => name === "IMAGES");

test.each([
  ["--location weur", undefined],
  ["--jurisdiction eu", "eu"],
])("after %s, only --images adds a bucket, and upgrades keep it", async (place, jurisdiction) => {
  const checkout = new Checkout();
  await checkout.run(place);
  expect(bucketOf(checkout)).toBeUndefined();
  for (const flags of ["--images", ""]) {
    await checkout.run(flags);
    expect(bucketOf(checkout)).toMatchObject({ bucket_name: "rimrock-images", jurisdiction });
  }
});

test("a first deployment puts the bucket into its jurisdiction", async () => {
  const checkout = new Checkout();
  await checkout.run("--jurisdiction eu --images");
  expect(bucketOf(checkout).jurisdiction).toBe("eu");
});
