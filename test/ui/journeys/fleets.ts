import { expect } from "vitest";
import { startCluster, until } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";
import { Scene } from "../scene.ts";

export const journeys: Journeys = {
  "a fleet switches a machine off, reports a problem, and is paused": async ({ page, inspect }) => {
    const { dialog, button, confirm, follow, badge, heading } = handsOn(page);
    // A fleet changes where work is placed, so it stays out of the other journeys' cluster.
    const scene = new Scene(await startCluster({ agents: 0 }));
    const visit = (path: string) => page.goto(`${scene.cluster.url}/ui/${path}`);
    const { fleets } = scene.operator;
    await visit("fleets");
    await page.getByText("docs/guides/fleets.md").waitFor();
    await inspect("fleets-none");
    const sidebar = page.getByRole("navigation", { name: "Pages", exact: true });
    expect(await sidebar.evaluate((it) => it.scrollHeight - it.clientHeight)).toBe(0);

    const agent = await scene.addAgent("rack-1", "north");
    const common = { resources: "cpus:4;mem:8192", discardOutput: true };
    const rack = { ...common, name: "rack", machines: ["rack-1", "rack-2"], idleSeconds: 0 };
    const cloud = { ...common, name: "cloud", max: 20, attributes: "kind:spot" };
    const syncUntilStop = async () => {
      const { stop } = await fleets.sync([{ ...rack, listed: ["rack-1"] }]);
      return stop.length > 0;
    };
    await until(syncUntilStop, { what: () => "the agent has reported its uploads" });
    agent.process.child.kill("SIGKILL");
    const off = { ...rack, listed: [] };
    const { start } = await fleets.sync([off, { ...cloud, min: 1, listed: [] }]);
    await fleets.sync([off, { ...cloud, listed: [], failed: start.map(({ name }) => name) }]);
    await page.getByRole("row", { name: /rack-1 off/ }).waitFor();
    await page.getByText("Fleet cloud cannot start usable machines").waitFor();
    await inspect("fleets");

    await button("Pause rack").click();
    await inspect("fleet-pause");
    await confirm("Pause");
    await button("Resume rack").click();
    await confirm("Resume");
    await button("Pause rack").waitFor();

    await follow("rack-1");
    await badge("off");
    await page.getByText("Fleet rack switches it on").waitFor();
    await inspect("agent-off");
    await follow("rack");
    await heading("Fleets");
    await visit("agents");
    await follow("1 off");
    await page.getByRole("row", { name: /rack-1 off/ }).waitFor();
    await inspect("agents-off");
    await scene.operator.services.deploy({ name: "web", command: "sleep 86400", instances: 0 });
    await visit("");
    await page.getByRole("link", { name: "1 off" }).waitFor();
    await inspect("overview-fleets");
    await follow("Fleet cloud cannot start usable machines");
    await heading("Fleets");

    await visit("tokens");
    await button("New token…").click();
    await dialog.getByLabel("Kind").selectOption("fleet");
    expect(await dialog.getByLabel("Lifetime").inputValue()).toBe("");
  },
};
