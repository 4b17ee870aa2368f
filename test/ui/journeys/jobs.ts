import { expect } from "vitest";
import { DESKTOP, PHONE } from "../browser.ts";
import { handsOn, type Journeys } from "../journey.ts";
import { MARKUP } from "../scene.ts";

/** Other journeys drain and stop their own agents. */
const small = { cpus: 0.01, mem: 32, constraints: [["hostname", "LIKE", "node-[12]"] as const] };
const backup = {
  name: "backup",
  schedule: { interval: "R/2099-03-27T02:30:00/P1D", zone: "Europe/Paris" },
  cmd: "true",
};
const extract = {
  name: "extract",
  cmd: 'echo "$TABLE from $REGION"',
  description: MARKUP,
  parameters: { TABLE: {}, REGION: { default: "east", choices: ["east", "west"] } },
  ...small,
};
const load = { ...small, name: "load", parents: ["extract"], cmd: "echo disk full >&2; exit 7" };
const publish = { ...small, name: "publish", parents: ["extract", "load"], cmd: "true", cpus: 640 };

export const journeys: Journeys = {
  "a job is previewed and run with parameters, and its graph restarts from the job that failed":
    async ({ scene, page, visit, inspect }) => {
      const { dialog, button, badge, follow, confirm, write } = handsOn(page);
      const editor = page.getByLabel("JSON or YAML");
      const logged = (text: string) => page.getByRole("log").getByText(text).waitFor();
      await visit("jobs");
      await button("New job…").click();
      await dialog.getByText("Create job hello").waitFor();
      await write(editor, "name: extract\ncmd: x\nschedule: {cron: '@daily', zone: Paris}");
      await dialog.getByRole("alert").getByText("Europe/Paris").waitFor();
      await write(editor, "name: extract\ncmd: x\nschedule: '* * * * * *'");
      await page.getByLabel("60 times an hour").waitFor();
      expect(await button("Save").isDisabled()).toBe(true);
      await write(editor, JSON.stringify([backup, extract, load, publish], null, 2));
      await dialog.getByText("2099-03-29 03:30:00").waitFor();
      await page.getByLabel("cannot run yet").check();
      await inspect("job-edit");
      await confirm("Save");

      await follow("extract");
      await button("Run now…").click();
      expect(await button("Run").isDisabled()).toBe(true);
      await dialog.getByLabel("TABLE").fill(MARKUP);
      await dialog.getByLabel("REGION").selectOption("west");
      await inspect("job-run");
      await confirm("Run");
      await logged(`${MARKUP} from west`);
      await button("Restart from load").waitFor();
      await inspect("job");

      await page.setViewportSize(PHONE);
      await button("Pages").click();
      await follow("Overview");
      await page.setViewportSize(DESKTOP);
      await page
        .getByRole("listitem")
        .filter({ hasText: "Job load has failed" })
        .getByRole("link")
        .click();
      await logged("disk full");
      await button("Edit…").click();
      await write(editor, (await editor.innerText()).replace(load.cmd, "echo loaded"));
      await dialog.locator("ins").getByText("echo loaded").waitFor();
      await confirm("Save");
      await button("Restart from load").click();
      await confirm("Restart");
      await logged("loaded");
      await follow("History");
      await page.getByRole("row", { name: /succeeded/ }).waitFor();
      await inspect("job-history");
      await follow("2 logs");
      await page.getByLabel("Attempt").selectOption({ index: 0 });
      await logged("disk full");
      await inspect("job-logs");
      await follow("Open the task");
      await follow("load");
      expect((await scene.operator.jobs.get("extract")).counts.succeeded).toBe(1);

      await page.keyboard.press(":");
      await dialog.getByRole("combobox").fill("publish");
      await page.getByRole("option", { name: "Job publish" }).click();
      await page.locator(".warning").getByText("640").waitFor();
      await button("Kill…").click();
      await confirm("Kill 1 run");
      await button("Pause…").click();
      await confirm("Pause");
      await badge("paused");
      await button("Resume…").click();
      await confirm("Resume");
      await button("Pause…").waitFor();
      await button("Delete…").click();
      await page.getByLabel("to confirm").fill("publish");
      await confirm("Delete");
      await page.getByRole("row", { name: /load/ }).waitFor();
      await inspect("jobs");
      await page.goBack();
      await page.getByText("no such job").waitFor();
    },
};
