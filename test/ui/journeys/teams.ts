import { expect, onTestFinished } from "vitest";
import { Scheduler } from "../../../worker/sdk/index.ts";
import { teamAmountsText } from "../../../worker/sdk/views/team.ts";
import { rimrock, succeed } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "the teams' page shows who waits, the room kept for it, and who was preempted": async ({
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
    await row("Teams", /spare 0\.25 cpus/).waitFor();
    await row("Teams", /lab - .* 4 cpus/).waitFor();
    const { fairShare } = await scene.operator.teams.get("lab");
    await row("Teams", /lab/)
      .locator('[data-head="Fair share"]')
      .getByText(teamAmountsText(fairShare))
      .waitFor();
    // The chart lacks idle reservations, so its latest values would contradict the table.
    await page.locator(".chart-key").getByText("spare").waitFor();
    expect(await page.locator(".chart").innerText()).not.toMatch(/\d/);
    await inspect("teams");
    await visit("queue");
    await row("Waiting work", /solver.*collecting room/).waitFor();
    await page.getByText("3.75 cpus kept on 1 machine").waitFor();
    await page.getByText('The policy "drf"').waitFor();
    await page.getByRole("link", { name: "solver" }).click();
    await row("Tasks that it waits for", /crawl.*shared-1.*no time limit/).waitFor();
    await inspect("teams-waiting");
    await row("Waiting work", /solver/)
      .getByRole("link", { name: "lab" })
      .click();
    await row("Use and fair share", /CPU 0 .* 4/).waitFor();
    await row("Waiting work", /solver/).waitFor();
    await inspect("team");

    await visit("teams?tab=preemptions");
    await command("quota set lab --guarantee cpus=4 --lend");
    await command("role preemptible spare=0s");
    await row("Preemptions", /1 task of framework crawler.*solver.*below its guarantee/).waitFor();

    await inspect("teams-preemptions");

    await visit("roles?role=lab");
    await page.getByLabel("Limit", { exact: true }).fill("cpus=6");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("Saved.").waitFor();
    await page.locator(".properties").getByText("4 cpus (lent when unused)").waitFor();
  },

  "a starving framework says why, and a previewed quota starts its task": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const limits = async () =>
      (await scene.operator.records.get("/roles")).roles.find(({ name }) => name === "research")
        .quota.limit;
    await visit("frameworks");
    await page.getByRole("link", { name: "training" }).waitFor();
    await inspect("frameworks");
    await page.getByRole("link", { name: "training" }).click();
    await page
      .getByText(/Quota exceeded for .*research/)
      .first()
      .waitFor();
    await page.getByLabel("Task size").fill("cpus=1 mem=1GB");
    await page.getByText("0 of 1 task would start").waitFor();
    await inspect("framework");
    await page.getByRole("link", { name: "Edit the quota" }).first().click();
    const [limit, save] = [
      page.getByLabel("Limit", { exact: true }),
      page.getByRole("button", { name: "Save" }),
    ];
    await limit.fill("cpus=many");
    await page.getByText("is not a resource amount").waitFor();
    expect(await save.isDisabled()).toBe(true);
    await limit.fill("cpus=1, mem=1 GB");
    await page.getByRole("row", { name: /^Limit .* 1 cpu, 1 GB mem/ }).waitFor();
    await save.click();
    await expect
      .poll(async () => (await scene.operator.teams.get("research")).uses.cpus)
      .toBe(0.25);
    expect(await limits()).toEqual({ cpus: 1, mem: 1024 });
    await page.getByRole("button", { name: "Undo" }).click();
    await expect.poll(limits).toEqual({ cpus: 0, mem: 0 });
    const records = {
      Events: "quota.changed",
      Audit: "rimrock quota set research --limit cpus=1",
      Teams: "research",
      Usage: "research",
    };
    for (const [name, text] of Object.entries(records)) {
      await page.getByRole("link", { name, exact: true }).first().click();
      await page.getByRole("table", { name }).getByText(text).first().waitFor();
      await inspect(name.toLowerCase());
    }
  },

  "a team's page changes every setting after a plan, and undoes that": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { button, dialog, follow } = handsOn(page);
    const settings = async () =>
      (await scene.operator.teams.list()).find((it) => it.name === "art");
    const fill = (label: string, text: string) =>
      page.getByLabel(label, { exact: true }).fill(text);
    await visit("teams");
    await button("New team…").click();
    await dialog.getByLabel("Name").fill("art");
    await button("Continue").click();
    await fill("Guarantee", "cpus=1");
    await fill("Limit", "cpus=0.5");
    await page.getByText(/guarantee of 1 cpu exceeds the limit/).waitFor();
    expect(await button("Save").isDisabled()).toBe(true);
    await fill("Limit", "cpus=2");
    await fill("Weight", "4");
    await fill("Limit per person", "mem=1GB");
    await fill("Priority", "3");
    await page.getByLabel("Lend the unused").check();
    await page.getByRole("checkbox", { name: /^Preemptible/ }).check();
    await page.getByRole("row", { name: /Preemptible no yes.*30 s/ }).waitFor();
    await page.getByRole("checkbox", { name: /^Preemptible/ }).uncheck();
    await page.getByRole("row", { name: /^Preemptible/ }).waitFor({ state: "detached" });
    await page.getByRole("checkbox", { name: /^Preemptible/ }).check();
    await fill("Preemption notice", "1m");
    await page.getByRole("row", { name: /Preemptible no yes.*60 s/ }).waitFor();
    expect(await settings()).toBeUndefined();
    await inspect("team-settings");
    await button("Save").click();
    await page.getByText("Saved.").waitFor();
    expect((await settings()).settings).toEqual({
      weight: 4,
      guarantee: { cpus: 1 },
      lends: true,
      limit: { cpus: 2 },
      personLimit: { mem: 1024 },
      priority: 3,
      noticeSeconds: 60,
    });
    await page.locator(".properties").getByText("yes, with a notice").waitFor();
    await button("Undo").click();
    await expect.poll(async () => (await settings())?.settings.noticeSeconds ?? null).toBeNull();
    expect((await settings())?.settings.guarantee ?? {}).toEqual({});
    await follow("Summary");
    await button("Give access…").click();
    expect(await dialog.getByLabel("Team", { exact: true }).inputValue()).toBe("art");
    expect(await dialog.getByLabel("Kind").inputValue()).toBe("team");
  },
};
