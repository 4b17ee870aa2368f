import { expect, onTestFinished } from "vitest";
import { Scheduler } from "../../../worker/sdk/index.ts";
import { rimrock, succeed } from "../../e2e/harness.ts";
import type { Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "the sharing page shows who waits, the room held for it, and who was preempted": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const master = scene.cluster.url;
    const command = (line: string) => succeed(rimrock([...line.split(" "), "--master", master]));
    const { id } = await scene.addAgent("shared-1", "north");
    const tasks = { crawl: "sleep 86400" };
    await scene.run({ name: "crawler", role: "spare", hostname: "shared-1", tasks });
    const scheduler = new Scheduler({
      master,
      framework: { user: "", name: "lab", roles: ["lab"], capabilities: [{ type: "MULTI_ROLE" }] },
    });
    const claim = { id: "solver", role: "lab", resources: { cpus: 4 }, agents: [id] };
    const running = scheduler.run({
      SUBSCRIBED: () => scheduler.claim([claim]),
      OFFERS: ({ offers }) => scheduler.decline({ offer_ids: offers.map((offer) => offer.id) }),
    });
    onTestFinished(async () => {
      await scheduler.teardown();
      await running;
      await command("quota delete lab");
    });
    const row = (table: string, name: RegExp) =>
      page.getByRole("table", { name: table }).getByRole("row", { name });

    await visit("sharing");
    await row("Shares", /spare.*0\.25/).waitFor();
    await row("Queue", /solver.*holding room/).waitFor();
    await page.getByText("3.75 cpus held on 1 agent").waitFor();
    await inspect("sharing");
    await page.getByRole("link", { name: "solver" }).click();
    await row("Tasks that it waits for", /crawl.*shared-1.*no time limit/).waitFor();
    await inspect("queue");

    await page.goBack();
    await command("quota set lab --guarantee cpus=4 --lend");
    await command("role preemptible spare=0s");
    await row("Preemptions", /1 task of framework crawler.*solver.*below its guarantee/).waitFor();

    await row("Shares", /lab/).getByRole("link").click();
    await page.getByLabel("Limit", { exact: true }).fill("cpus=6");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("Saved.").waitFor();
    expect(await row("Roles", /lab.*limit 6 cpus/).innerText()).toContain("(lends)");
  },
};
