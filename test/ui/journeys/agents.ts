import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect } from "vitest";
import { newFolder, rimrock, startProcess, succeed } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";
import { MARKUP } from "../scene.ts";

async function shows(page: Page, state: string, tasks: number): Promise<void> {
  await handsOn(page).badge(state);
  await page.locator(".properties > div", { hasText: new RegExp(`^Tasks${tasks}$`) }).waitFor();
}

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });

async function confirm(page: Page, name: string): Promise<void> {
  await page.getByRole("dialog").getByRole("button", { name, exact: true }).click();
  await page.locator("dialog").waitFor({ state: "detached" });
}

export const journeys: Journeys = {
  "a drain names the tasks that it ends, and is done only when the last has ended": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { id, process } = await scene.addAgent("worn-1", "worn");
    await scene.run({
      name: "evicted",
      hostname: "worn-1",
      tasks: { tenant: "sleep 86400", [`tenant ${MARKUP}`]: "sleep 86400" },
    });
    await visit("agents?name=worn-1");
    await page.getByRole("link", { name: "worn-1", exact: true }).click();
    await shows(page, "active", 2);
    await page.getByText("Agent uptime").waitFor();
    await page.locator(".chart-key").getByText("requested").first().waitFor();
    await inspect("agent");

    await button(page, "Drain…").click();
    await page.getByText("This stops 2 tasks from 1 framework.").waitFor();
    await page.getByText("capacity for all of them").waitFor();
    await page.getByLabel("Deadline").fill("soon");
    await page.getByRole("button", { name: "Drain and stop", disabled: true }).waitFor();
    await page.getByLabel("Deadline").fill("20m");
    await page.getByLabel("Maximum grace period").fill("1h");
    await inspect("agent-drain");
    // A paused agent keeps the drain open for as long as the test looks at it.
    process.child.kill("SIGSTOP");
    try {
      await confirm(page, "Drain and stop 2 tasks");
      await shows(page, "draining", 2);
      await page.getByText("The deadline is in").waitFor();
      await page.getByLabel("Remaining tasks").getByText(MARKUP).waitFor();
    } finally {
      process.child.kill("SIGCONT");
    }
    await shows(page, "drained", 0);
    const {
      agents: [{ drain, tasks }],
    } = await scene.operator.records.search("agents", { id, fields: ["drain", "tasks"] });
    expect([
      tasks,
      Date.parse(drain.deadline) - Date.parse(drain.started),
      drain.mark_gone,
    ]).toEqual([0, 3_600_000, false]);

    await button(page, "Reactivate…").click();
    await confirm(page, "Reactivate");
    await button(page, "More").click();
    await inspect("agent-menu");
    await button(page, "Deactivate…").click();
    await confirm(page, "Deactivate");
    await shows(page, "deactivated", 0);
    await button(page, "More").click();
    await button(page, "Mark gone…").click();
    await page.getByText("No tasks are affected").waitFor();
    expect(await button(page, "Mark gone").isDisabled()).toBe(true);
    await page.getByLabel("to confirm").fill("worn-1");
    await confirm(page, "Mark gone");
    await shows(page, "gone", 0);
  },

  "a machine is retired with a service's data, also after the tab has closed halfway": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { services, volumes, records } = scene.operator;
    const { dialog } = handsOn(page);
    const running = (hostname: string) =>
      expect
        .poll(() => services.get("/invoices"), { timeout: 90_000 })
        .toMatchObject({ instances: [{ hostname, state: "running" }] });
    const { id } = await scene.addAgent("old-1", "invoices");
    await services.deploy({
      name: "invoices",
      command: "[ -e data/rows ] || echo $MESOS_TASK_ID $$ >data/rows; exec sleep 86400",
      volumes: [{ name: "data", size: 8 }],
      ...{ cpus: 0.01, mem: 32, constraints: [["rack", "IS", "invoices"]] },
    });
    await running("old-1");
    const heir = await scene.addAgent("heir-1", "invoices");
    const rows = async () => {
      const { id: volume } = await volumes.get("/invoices");
      const archive = new Response(await volumes.download(volume, { live: true }));
      const input = Buffer.from(await archive.arrayBuffer());
      return execFileSync("tar", ["-xzO"], { input, encoding: "utf8" });
    };
    await expect.poll(rows, { timeout: 30_000 }).not.toBe("");
    const written = await rows();

    let release = (): void => {};
    const held = new Promise<void>((resolve) => (release = resolve));
    await visit(`agents/${id}`);
    await page.route("**/api/v1", (route) => held.then(() => route.continue()));
    await button(page, "More").click();
    await button(page, "Mark gone…").click();
    await dialog.getByLabel("to confirm").fill("old-1");
    await dialog.getByText("pinned by its persistent volume").waitFor();
    expect(await button(page, "Mark gone and stop 1 task").isDisabled()).toBe(true);
    release();
    await dialog.getByText(/This gives up the volume .* of \/invoices/).waitFor();
    await inspect("agent-gone");
    await button(page, "Retire it instead").click();
    await dialog.getByLabel("Move volumes to").selectOption("heir-1");
    await dialog.getByText(/Move the volume .* to heir-1. This pauses \/invoices/).waitFor();
    await dialog.getByText("Choosing Retire again is safe").waitFor();
    await dialog.getByLabel("to confirm").fill("old-1");
    await dialog.getByText("Wait up to 10 min").waitFor();
    for (const text of ["soon", "8d"]) {
      await dialog.getByLabel("Deadline").fill(text);
      await dialog.getByText("up to 7 days").waitFor();
      expect(await button(page, "Retire").isDisabled()).toBe(true);
    }
    await dialog.getByLabel("Deadline").fill("3h");
    await dialog.getByText("Wait up to 3 h").waitFor();
    await inspect("agent-retire");
    await page.route("**/volumes/archive?*upload=*", () => {});
    await button(page, "Retire").click();
    await dialog.getByText(/Copying .* from old-1 to heir-1/).waitFor();
    await inspect("agent-retiring");

    await page.reload();
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await button(page, "Retire…").click();
    await dialog.getByLabel("to confirm").fill("old-1");
    await confirm(page, "Retire");
    await shows(page, "gone", 0);
    await running("heir-1");
    expect(await rows()).toBe(written);

    await services.delete("/invoices", { keep_volumes: true });
    await visit(`agents/${heir.id}`);
    await shows(page, "active", 0);
    await button(page, "Retire…").click();
    await dialog.getByLabel("to confirm").fill("heir-1");
    await dialog.getByText("These volumes cannot be moved").waitFor();
    expect(await button(page, "Retire").isDisabled()).toBe(true);
    await inspect("agent-retire-refused");
    await dialog.getByRole("checkbox").check();
    await confirm(page, "Retire");
    const { agents } = await records.search("agents", { id: heir.id });
    expect(agents).toMatchObject([{ state: "GONE" }]);
  },

  "an agent is upgraded, also after the tab has closed halfway": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { operator, cluster } = scene;
    const { dialog } = handsOn(page);
    const current = Buffer.from((await operator.agentFile()).data);
    const file = join(newFolder(), "rimrock-agent.mjs");
    writeFileSync(file, `${current}// An earlier release.\n`);
    const args = `--master ${cluster.url} --work-dir ${newFolder()} --hostname stale-1 --containerizer process --supervised`;
    const serviceManager = 'while "$@"; [ $? = 75 ]; do :; done';
    startProcess("sh", ["-c", serviceManager, "sh", process.execPath, file, ...args.split(" ")]);

    const stale = async () => (await operator.records.search("agents", { name: "stale-1" })).agents;
    await expect.poll(stale, { timeout: 90_000 }).toHaveLength(1);
    await visit("agents/stale-1");
    await button(page, "More").click();
    await button(page, "Upgrade…").click();
    await dialog.getByText("Choosing Upgrade again is safe").waitFor();
    await inspect("agent-upgrade");
    await button(page, "Upgrade").click();
    await dialog.getByText("Waiting for stale-1 to restart").waitFor();
    await page.reload();
    await button(page, "More").click();
    await button(page, "Upgrade…").click();
    const upToDate = dialog.getByText("This agent is up to date");
    // The machine goes on by itself, and may finish before the click.
    await Promise.any([confirm(page, "Upgrade"), upToDate.waitFor()]);
    expect(readFileSync(file).equals(current)).toBe(true);
    await page.reload();
    await button(page, "More").click();
    await button(page, "Upgrade…").click();
    await upToDate.waitFor();
    expect(await button(page, "Upgrade").isDisabled()).toBe(true);
    const [{ id }] = await stale();
    await operator.change({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: id } });
  },

  "the usage page charts each role, and a tooltip has the values under the pointer": async ({
    page,
    visit,
    inspect,
  }) => {
    await visit("usage");
    await page.locator(".chart .u-over").first().hover();
    await page.locator(".chart-tip").getByText("capacity").waitFor();
    await page.locator(".chart-tip").getByText("web/shop").first().waitFor();
    await page.getByRole("heading", { name: "Usage", exact: true }).hover();
    await page.locator(".chart-tip").waitFor({ state: "detached" });
    await inspect("usage-charts");
  },

  "the heat map sums its groups, and leads to an agent by keyboard": async ({
    page,
    visit,
    inspect,
  }) => {
    await visit("agents?view=map&text=node-");
    await page.getByLabel("Resource").selectOption("mem");
    await page.waitForURL(/resource=mem/);
    await page
      .getByLabel("Groups of machines")
      .getByRole("row", { name: /east.* GB/ })
      .waitFor();
    const map = page.getByRole("application");
    await map.press("Home");
    await map.getByText(/node-1.*of 8 GB mem allocated/).waitFor();
    await inspect("agents-map");
    await map.press("ArrowRight");
    await map.getByText("node-2").waitFor();
    await map.press("Enter");
    await handsOn(page).heading("node-2");
  },

  "adding a machine shows its command, and notices when it joins": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    await visit("agents");
    await page.getByRole("link", { name: "node-1", exact: true }).waitFor();
    await inspect("agents");
    await button(page, "Add a machine…").click();
    await page.getByLabel("Name (optional)").fill("fresh-1");
    await page
      .getByText(`npx rimrock-agent --master ${scene.cluster.url} --hostname fresh-1`)
      .waitFor();
    await page.getByText("Waiting for a machine to join").waitFor();
    const { id } = await scene.addAgent("fresh-1", "fresh");
    await page.getByText("fresh-1 has joined with 4 cpus").waitFor();
    await scene.operator.change({
      type: "MARK_AGENT_GONE",
      mark_agent_gone: { agent_id: { value: id } },
    });
  },

  "maintenance is scheduled, removed, begun and ended": async ({ scene, page, visit, inspect }) => {
    await scene.addAgent("dusty-1", "dusty");
    await scene.run({ name: "lodger", hostname: "dusty-1", tasks: { lodger: "sleep 86400" } });
    await visit("maintenance");
    await button(page, "Schedule…").click();
    await page.getByRole("checkbox", { name: "dusty-1" }).check();
    await page.getByLabel("Duration").fill("30m");
    const command = await page.getByText(/^rimrock maintenance schedule.*30m/).innerText();
    await confirm(page, "Schedule 1 machine");
    await page.getByLabel("Calendar").getByText("dusty-1").waitFor();
    await page.getByText("No framework has responded").waitFor();
    await inspect("maintenance");

    const row = page.getByRole("table", { name: "Machines" }).getByRole("row", { name: "dusty-1" });
    await button(page, "Unschedule dusty-1").click();
    await confirm(page, "Unschedule 1 machine");
    await row.waitFor({ state: "detached" });

    await succeed(rimrock([...command.split(" ").slice(1), "--master", scene.cluster.url]));
    await button(page, "Take down dusty-1").click();
    await page.getByText("window has not started yet").waitFor();
    await confirm(page, "Take down 1 machine and stop 1 task");
    await page.getByText("1 machine is down for maintenance").waitFor();
    await button(page, "Bring up dusty-1").click();
    await confirm(page, "Bring up 1 machine");
    await row.waitFor({ state: "detached" });
  },
};
