import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { expect } from "vitest";
import { handsOn, type Journeys } from "../journey.ts";
import { MARKUP } from "../scene.ts";

/** Other journeys drain and stop their own agents. */
const fileOf = (id: string, cmd: string, rimrock: object = {}) => ({
  ...{ id, cmd, instances: 2, cpus: 0.01, mem: 32, backoffSeconds: 0 },
  constraints: [["hostname", "LIKE", "node-[12]"] as const],
  rimrock: { drainSeconds: 0, proofSeconds: 0, ...rimrock },
});

/** Waits for the state beside the title, and for the count of ready instances. */
async function shows(page: Page, state: string, ready = ""): Promise<void> {
  await page
    .locator(".page")
    .filter({ has: page.locator(".badge", { hasText: state }) })
    .locator(".ready-count", { hasText: ready })
    .waitFor();
}

export const journeys: Journeys = {
  "a service is planned, deployed, updated by a canary, rolled back, scaled and deleted": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { dialog, button, heading, follow, confirm, write } = handsOn(page);
    const version = (word: string) =>
      JSON.stringify(
        fileOf("/store/cart", `echo '${word} ${MARKUP}'; exec sleep 86400`, { canaries: 1 }),
        null,
        2,
      );
    const editor = page.getByLabel("JSON or YAML");
    await visit("services");
    await button("New service…").click();
    await dialog.getByText("Create /hello").waitFor();
    await write(editor, "id: /store/cart\ncmd: x\ncpus: many");
    await dialog.getByRole("alert").getByText("cpus").waitFor();
    expect(await button("Deploy").isDisabled()).toBe(true);
    await write(editor, '{"id": "/store/cart", "id": "/other"}');
    await dialog.getByRole("alert").getByText('repeats the key "id"').waitFor();
    await write(editor, "id: /store/cart\ncmd: w\ncpus: 0.01\nlabels: {HAPROXY_0_STICKY: true}");
    await dialog.getByText("so they have no effect: HAPROXY_0_STICKY").waitFor();
    await inspect("service-warning");
    await write(editor, version("first"));
    await page.reload();
    await button("New service…").click();
    await confirm("Deploy");
    await heading("/store/cart");
    await shows(page, "running", "2 of 2");
    await page.keyboard.press("l");
    const lines = page.getByRole("log").getByText(`first ${MARKUP}`);
    await lines.nth(1).waitFor();
    expect(await lines.first().textContent()).toMatch(/\d\d:\d\d:\d\d.* cart\/\w{8} first/);
    await page.getByLabel("Time range").selectOption("1h");
    await page.getByText("A range does not show new lines.").waitFor();
    await inspect("service-logs");
    const [file] = await Promise.all([page.waitForEvent("download"), button("Download").click()]);
    expect(
      readFileSync(await file.path(), "utf8").match(/^\S+Z cart\/\w{8} \| first/gm),
    ).toHaveLength(2);
    await page.getByLabel("Time range").selectOption("");
    await page.getByLabel("Task", { exact: true }).selectOption("project");
    await lines.nth(1).waitFor();
    await page.getByLabel("Task", { exact: true }).selectOption({ index: 2 });
    await follow("Open the task");
    await follow("/store/cart");
    await follow("Endpoints");
    await page.getByRole("table", { name: "Endpoints" }).waitFor();
    await inspect("service-endpoints");
    await follow("Definition");
    await page.locator(".definition").getByText("name: /store/cart").waitFor();
    await inspect("service-definition");
    await follow("All fields");
    await page.locator(".definition").getByText('"killSelection"').waitFor();
    await follow("Endpoints");
    await page.keyboard.press("e");
    await dialog.getByText("No changes").waitFor();
    expect(await editor.innerText()).not.toContain("killSelection");
    await write(editor, version("second"));
    await dialog.locator("ins").getByText("second").waitFor();
    await inspect("service-edit");
    await confirm("Deploy");
    await shows(page, "paused");
    await page.getByRole("img", { name: "v2 (new): 1 ready, 1 not started" }).waitFor();
    await page.getByRole("link", { name: "v1 (old)" }).waitFor();
    await inspect("service");
    await button("Promote…").click();
    await confirm("Promote");
    await shows(page, "running", "2 of 2");
    await follow("History");
    await page.locator("del").getByText("first").waitFor();
    await inspect("service-history");
    await button("Roll back…").click();
    await dialog.locator("ins").getByText("first").waitFor();
    await confirm("Roll back");
    await expect
      .poll(() => scene.operator.services.get("/store/cart"), { timeout: 60_000 })
      .toMatchObject({ state: "running", definition: { cmd: expect.stringContaining("first") } });
    await button("Restart…").click();
    await confirm("Restart");
    await shows(page, "paused");
    await button("Cancel…").click();
    await confirm("Cancel and roll back");
    await page.getByText("was rolled back").waitFor();
    await shows(page, "running", "2 of 2");
    await expect
      .poll(() => page.getByRole("button", { name: "Kill…" }).count(), { timeout: 60_000 })
      .toBe(2);
    await button("Kill…").click();
    await page.getByLabel("Scale the service down").check();
    await inspect("service-kill");
    await confirm("Kill 1 instance");
    await shows(page, "running", "1 of 1");
    await button("Scale…").click();
    await dialog.getByLabel("Instances").fill("0");
    await confirm("Scale to 0");
    await shows(page, "suspended");
    await button("Delete…").click();
    await page.getByLabel("to confirm").fill("/store/cart");
    await inspect("service-delete");
    await confirm("Delete");
    await visit("services/store/cart");
    await page.getByText("no such service").waitFor();
  },

  "a database shows its checks, address, volume and secret, but not the secret's value": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { services, secrets } = scene.operator;
    await secrets.set("ledger/password", { value: Buffer.from("hunter2") });
    await services.deploy({
      ...fileOf("/ledger/db", "exec sleep 86400"),
      instances: 1,
      portDefinitions: [{ name: "sql" }],
      env: { PASSWORD: { secret: "ledger/password" } },
      container: {
        type: "MESOS",
        volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 1 } }],
      },
      healthChecks: [
        { protocol: "COMMAND", command: { value: "test -d data" }, intervalSeconds: 1 },
      ],
    });
    await visit("services/ledger/db");
    await shows(page, "running", "1 of 1");
    const panel = (name: string) =>
      page.locator("section", { has: page.getByRole("heading", { name, exact: true }) });
    await panel("Health").getByText("1 of 1 passing").waitFor();
    await panel("Endpoints")
      .getByText(/^[\d.]+:\d+$/)
      .waitFor();
    await panel("Configuration").getByText("exec sleep 86400").waitFor();
    await panel("Volumes").getByRole("link", { name: "/data" }).waitFor();
    await panel("Secrets").getByRole("link", { name: "ledger/password" }).waitFor();
    await panel("Recent changes").getByText("Created").waitFor();
    expect(await page.content()).not.toContain("hunter2");
    await inspect("service-database");
    await page.getByRole("button", { name: "Delete…" }).click();
    await page.getByText("Keeps 1 persistent volume").waitFor();
    await inspect("service-delete-keep");
    await page.getByLabel("Keep its volumes").uncheck();
    await page.getByText("Destroys 1 persistent volume").waitFor();
    await services.delete("/ledger/db", { force: true });
    await secrets.remove("ledger/password");
  },

  "a finished step is completed, and its group's volume is shared": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { services } = scene.operator;
    await services.deploy({
      id: "/wiki/setup",
      cmd: "touch media/logo",
      cpus: 0.1,
      mem: 32,
      volumes: [{ shared: "media", path: "media", size: 1 }],
      rimrock: { step: true },
    });
    await visit("services/wiki/setup");
    await page.locator(".badge", { hasText: "completed" }).first().waitFor();
    await page.getByText("Shared volume media").waitFor();
    await inspect("service-step");
    await visit("volumes");
    await page.getByText("/wiki (shared)").waitFor();
    await page.getByRole("row", { name: /wiki.*1 MB \d/ }).waitFor();
    await inspect("volumes-shared");
    await services.delete("/wiki", { volumes: true });
  },

  "troubled services say why, and the overview and the palette lead to them": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { heading, follow } = handsOn(page);
    const { services } = scene.operator;
    await services.deploy(
      fileOf("/trouble/mailer", "echo no relay >&2; exit 3", {
        crashLimit: 1,
        rollBack: false,
        proofSeconds: 600,
      }),
    );
    await services.deploy(
      { ...fileOf("/trouble/indexer", "sleep 86400"), cpus: 640 },
      { anyway: true },
    );
    await visit("");
    await page
      .getByRole("listitem")
      .filter({ hasText: "/trouble/mailer is in a crash loop" })
      .getByRole("link")
      .click();
    await heading("Last failure");
    await page.getByRole("log").getByText("no relay").waitFor();
    await inspect("service-crashed");
    await page.keyboard.press(":");
    await page.getByRole("combobox").fill("indexer");
    await page.getByRole("option", { name: "Service /trouble/indexer" }).click();
    await page
      .getByRole("table", { name: "Placement failures" })
      .getByText("short of CPU (needs 640)")
      .first()
      .waitFor();
    await inspect("service-waiting");
    await follow("Services");
    await page.getByRole("row", { name: /mailer/ }).waitFor();
    const names = await page.locator("td.name").allInnerTexts();
    expect(names[0]).toBe("/trouble/mailer");
    await inspect("services");
    await page.getByRole("link", { name: "1 waiting" }).click();
    await page.getByRole("row", { name: /mailer/ }).waitFor({ state: "detached" });
    await visit("services?state=waiting");
    await page.getByRole("row", { name: /^waiting .*indexer/ }).waitFor();
    await visit("services");
    await page.getByRole("row", { name: /mailer/ }).waitFor();
    await page.keyboard.press("!");
    await page.getByRole("searchbox").fill("mailer");
    await page.getByRole("row", { name: /indexer/ }).waitFor({ state: "detached" });
    await services.delete("/trouble", { force: true });
    await page.getByText("No service matches").waitFor();
  },
};
