import { expect } from "vitest";
import { rimrock, startCluster, succeed } from "../../e2e/harness.ts";
import type { Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "seven tabs share one stream, keep their rows while the cluster is down, and catch up": async ({
    page,
    inspect,
  }) => {
    const cluster = await startCluster({ agents: 0 });
    const { url, dataDir } = cluster;
    const weigh = (role: string) =>
      succeed(rimrock(["weight", "set", `${role}=2`, "--master", url]));
    const tabs = [page];
    while (tabs.length < 7) tabs.push(await page.context().newPage());
    for (const tab of tabs) await tab.goto(`${url}/ui/teams`);
    await weigh("before");
    for (const tab of tabs) await tab.getByRole("link", { name: "before" }).waitFor();
    expect((await (await fetch(`${url}/metrics/snapshot`)).json())["rimrock/events/readers"]).toBe(
      1,
    );
    const [, late, ...others] = tabs;
    for (const tab of others) await tab.close();
    cluster.child.kill("SIGINT");
    await cluster.ended;
    await page.getByText(/as of .*, reconnecting/).waitFor();
    expect(await page.getByRole("link", { name: "before" }).count()).toBe(1);
    await inspect("lost");
    await late.getByRole("link", { name: "Machines" }).click();
    await late.getByText("will load when the connection is restored").waitFor();
    await startCluster({ agents: 0, dataDir, port: Number(new URL(url).port) });
    await weigh("after");
    await page.getByRole("link", { name: "after" }).waitFor();
    await late.getByText("No machines").first().waitFor();
    await page.getByText("live", { exact: true }).waitFor();
    await page.getByRole("link", { name: "Overview" }).click();
    await page.getByRole("heading", { name: "Three steps to your first service" }).waitFor();
    await inspect("empty");
  },
};
