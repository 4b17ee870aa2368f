import { expect } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import { newFolder, rimrock, startAgent, startCluster, succeed } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "a new cluster ticks off its first steps, and then shows health and changes": async ({
    page,
    inspect,
  }) => {
    const { heading, follow } = handsOn(page);
    const { url } = await startCluster({ agents: 0 });
    await page.goto(`${url}/ui/`);
    await page.getByText("0 of 3 done").waitFor();
    expect(await page.locator("canvas").count()).toBe(0);
    startAgent(url, newFolder(), ["--hostname", "first"]);
    await heading("Add a machine (done)");
    await inspect("first-steps");
    await succeed(rimrock(["run", "--master", url, "--", "echo", "hello"]));
    await heading("Run a command (done)");
    const { services } = new Operator({ master: url });
    await services.deploy({ id: "/web", cmd: "sleep 86400", cpus: 0.1, mem: 32 });
    await page.getByRole("listitem").filter({ hasText: "/web was deployed" }).waitFor();
    await page.getByText("Nothing needs attention").waitFor();
    await page.locator(".chart canvas").first().waitFor();
    await inspect("healthy");
    await follow("1 running");
    await page.waitForURL(/services\?state=running$/);
    await follow("Events");
    await page.getByRole("navigation", { name: "Kinds" }).getByText("Machines").click();
    await page
      .getByRole("row", { name: /service\./ })
      .first()
      .waitFor({ state: "detached" });
    await page.getByRole("row", { name: /Agent first joined/ }).waitFor();
    await inspect("events");
    await services.delete("/web", { force: true });
  },
};
