import { expect, onTestFinished } from "vitest";
import { openSite } from "./site.ts";

/** A site whose runner has called once. The test fails if its machines have seen a violation. */
export async function open(specs, options = {}) {
  const site = openSite([...specs], options);
  onTestFinished(async () => {
    await site.cluster.close();
    expect(site.violations).toEqual([]);
  });
  await site.cluster.advance("1s");
  const alerts = async () =>
    (await site.events("alerts")).map(({ type, problem }) => [type, problem].join(" ").trim());
  return { ...site, alerts };
}
