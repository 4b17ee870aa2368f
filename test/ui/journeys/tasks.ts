import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { taskLink } from "../../../worker/ui/client/links.ts";
import { newFolder } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";
import { MARKUP } from "../scene.ts";

export const journeys: Journeys = {
  "the first page leads to a failing task's last lines in one click": async ({
    scene,
    page,
    inspect,
  }) => {
    const fail = `echo '${MARKUP}'; echo 'fatal: no such table' >&2; exit 7`;
    await page.goto(scene.cluster.url);
    await page.locator(".chart canvas").first().waitFor();
    await scene.run({
      name: "nightly",
      hostname: "node-2",
      tasks: { "load-1": fail, "load-2": fail },
    });
    const concern = page
      .getByRole("listitem")
      .filter({ hasText: "Task load of framework nightly failed 2 times" });
    await concern.waitFor();
    await inspect("overview");
    expect(await page.locator(".uplot + .uplot").count()).toBe(0);
    await concern.getByRole("link").click();
    await page.locator(".problem", { hasText: /^Failed after .*: exit code 7\.\s*$/ }).waitFor();
    for (const line of [MARKUP, "fatal: no such table"])
      await page.getByRole("log").getByText(line).waitFor();
    await inspect("failed-task");
    await page.getByRole("link", { name: "Files" }).click();
    await page.getByRole("link", { name: "stderr" }).click();
    const [file] = await Promise.all([
      page.waitForEvent("download"),
      page.getByText("Download stderr").click(),
    ]);
    expect(readFileSync(await file.path(), "utf8")).toContain("fatal: no such table\n");
  },

  "a log is in the order of its times, and has a time range and a download": async ({
    scene,
    page,
    inspect,
  }) => {
    const talk =
      "echo starting; sleep 3; echo 'no database' >&2; sleep 3; printf 'recovered \\377'";
    const [task] = await scene.run({
      name: "ordered",
      hostname: "node-2",
      tasks: { ordered: talk },
    });
    await page.goto(scene.cluster.url + taskLink(task, "log"));
    await handsOn(page).badge("finished");
    await page.reload();
    const lines = page.getByRole("log").locator(".log-lines > div");
    const shows = (...words: string[]) =>
      expect
        .poll(() => lines.allTextContents())
        .toEqual(words.map((it) => expect.stringContaining(it)));
    const downloaded = async (name: string) => {
      const button = page.getByRole("button", { name, exact: true });
      const [file] = await Promise.all([page.waitForEvent("download"), button.click()]);
      return readFileSync(await file.path(), "latin1");
    };
    await shows("starting", "no database", "recovered");
    await inspect("log-ordered");
    expect(await downloaded("Download")).toBe("starting\nno database\nrecovered \xff");
    // The field's text has no seconds if they are 0.
    const time = (await lines.nth(1).innerText())
      .slice(0, 19)
      .replace(" ", "T")
      .replace(/:00$/, "");
    await page.getByLabel("Time range").selectOption("custom");
    await page.getByLabel("From", { exact: true }).fill(time);
    await shows("no database", "recovered");
    expect(await downloaded("Download stdout")).toBe("recovered \xff");
    await page.getByLabel("To", { exact: true }).fill(time);
    await shows("no database");
    await inspect("log-range");
    expect(await downloaded("Download")).toBe("no database\n");
    await page.getByLabel("Time range").selectOption("");
    await shows("starting", "no database", "recovered");
  },

  "a log opens at its end, stays put when scrolled up, and outlasts its task": async ({
    scene,
    page,
    inspect,
  }) => {
    const gate = join(newFolder(), "gate");
    const talk = `seq -f '%0100g' 1 900; while [ ! -e ${gate} ]; do sleep 0.2; done; echo one; printf last`;
    const [task] = await scene.run({ name: "talker", hostname: "node-2", tasks: { talk } });
    const stdout = {
      path: `/frameworks/${task.framework.id}/executors/talk/runs/latest/stdout`,
      offset: 0,
      length: 0,
    };
    await expect
      .poll(async () => (await scene.operator.readFile(task.agent.id, stdout)).size)
      .toBe(90_900);
    await page.goto(scene.cluster.url + taskLink(task, "log"));
    const log = page.getByRole("log");
    const below = () => log.evaluate((box) => box.scrollHeight - box.scrollTop - box.clientHeight);
    await log.getByText(/0900$/).waitFor();
    await expect.poll(below).toBeLessThan(2);
    await log.getByText("Earlier lines").click();
    await expect.poll(() => log.locator(".log-lines > div").count()).toBe(900);
    const place = await log.evaluate((box) => box.scrollTop);
    writeFileSync(gate, "");
    await log.getByText("last").waitFor();
    await handsOn(page).badge("finished");
    expect(await log.evaluate((box) => box.scrollTop)).toBe(place);
    await page.getByText("1 new line ↓").click();
    await expect.poll(below).toBeLessThan(2);
    await page.getByRole("searchbox").fill("0777");
    await expect.poll(() => log.locator(".log-lines > div").count()).toBe(1);
    await inspect("log");
  },

  "keys alone find a task, open a shell in it, and kill it": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    await scene.run({ name: "keyed", hostname: "node-2", tasks: { sleeper: "sleep 86400" } });
    const { keyboard } = page;
    await visit("usage");
    await page.getByText("core-hours").first().waitFor();
    await keyboard.type("gt");
    // The list draws only the rows on screen, and other journeys add newer tasks.
    await page.getByRole("link", { name: "sleeper", exact: true }).waitFor();
    await keyboard.type("/shop\n");
    await page.getByRole("link", { name: MARKUP, exact: true }).waitFor();
    await inspect("tasks");
    await keyboard.press("Escape");
    await page.getByRole("link", { name: "sleeper", exact: true }).waitFor();
    await keyboard.type("/sleeper\n");
    await page.getByText(/^1 matching task/).waitFor();
    await keyboard.type("js");
    const screen = page.locator(".xterm-rows");
    await screen.getByText("Press Enter to open a shell").waitFor();
    await keyboard.type("\necho $((6*7))-ok; exit 3\n");
    for (const text of ["42-ok", "exited with code 3"])
      await screen.filter({ hasText: text }).waitFor();
    await inspect("terminal");
    await keyboard.press("Shift+Tab");
    await keyboard.press("Control+k");
    await inspect("palette");
    await keyboard.type("kill");
    await page.getByRole("option", { name: "Kill sleeper", selected: true }).waitFor();
    await keyboard.press("Enter");
    await page.getByRole("button", { name: "Kill 1 task" }).press("Enter");
    await handsOn(page).badge("killed");
    await handsOn(page).follow("Summary");
    const end = page.getByRole("table", { name: "Timeline" }).getByRole("row", { name: /^killed/ });
    expect(await end.innerText()).not.toContain("REASON_");
  },

  "a log shows its colors": async ({ page, visit }) => {
    await visit("tasks?name=api-1");
    await page.getByRole("link", { name: "api-1", exact: true }).click();
    const status = page.getByRole("log").locator(".ansi-green").first();
    expect(await status.innerText()).toBe("200");
    expect(await status.evaluate((it) => getComputedStyle(it).color)).toBe("rgb(31, 111, 46)");
  },
};
