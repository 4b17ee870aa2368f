import { join } from "node:path";
import { expect } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import { newFolder, rimrock, startCluster, succeed } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";
import { MARKUP } from "../scene.ts";

const app = (id: string, command: string, { rimrock = {}, ...more } = {}) => ({
  ...{ id, cmd: command, cpus: 0.01, mem: 32, ...more },
  constraints: [["hostname", "LIKE", "node-[12]"]],
  rimrock: { drainSeconds: 0, proofSeconds: 0, ...rimrock },
});

export const journeys: Journeys = {
  "a project's page shows its parts, and changes them after a plan": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { dialog, button, heading, follow, confirm, badge } = handsOn(page);
    const { services, secrets } = scene.operator;
    const settled = () =>
      expect
        .poll(async () => (await services.list({ group: "/bakery" })).states, { timeout: 60_000 })
        .toEqual({ running: 3 });
    for (const name of ["key", "restic"])
      await secrets.set(`bakery/${name}`, { value: Buffer.from("old") });
    const backup = {
      ...{ schedule: "0 0 29 2 *", secrets: { RESTIC_PASSWORD: "bakery/restic" } },
      repository: join(newFolder(), "repository"),
    };
    await services.deploy({
      id: "/bakery",
      apps: [
        app("web", 'echo "$GREETING with $KEY key"; exec sleep 86400', {
          env: { GREETING: "hello", KEY: { secret: "bakery/key" } },
          ports: ["http"],
          rimrock: { hosts: ["bakery.example.com"] },
        }),
        app("db", `echo 1 >data/rows; echo '${MARKUP}'; exec sleep 86400`, {
          volumes: [{ name: "data", size: 8 }],
          rimrock: { backup },
        }),
        app("files", "exec sleep 86400", { volumes: [{ name: "uploads", size: 8 }] }),
      ],
    });
    await settled();
    await visit("services/bakery/files");
    await page.getByText("In its project").waitFor();
    expect(await page.locator("main").innerText()).not.toMatch(/marathon\.mesos|Service ports/);
    await follow("/bakery");
    await badge("running");
    await page.getByRole("table", { name: "Domains" }).getByText("bakery.example.com").waitFor();
    await page.getByRole("table", { name: "Deployments" }).getByText("create web").waitFor();
    await inspect("project");

    await button("Variables /bakery/web").click();
    await dialog.getByLabel("Value").fill("bonjour");
    await dialog.locator("ins").getByText("bonjour").waitFor();
    await dialog.getByText("the next rimrock apply of it undoes this").waitFor();
    await inspect("project-variable");
    await services.scale("/bakery/web", 2);
    await dialog.getByRole("alert").getByText("was changed after you read it").waitFor();
    expect(await button("Save").isDisabled()).toBe(true);
    await button("Cancel").click();
    await settled();
    await button("Variables /bakery/web").click();
    await dialog.getByLabel("Value").fill("bonjour");
    await confirm("Save");
    await settled();

    await button("Scale /bakery/web").click();
    await dialog.getByLabel("Instances").fill("1");
    await confirm("Scale to 1");
    await settled();
    await button("Replace bakery/key").click();
    await dialog.getByText("keeps the new value").waitFor();
    expect(await button("Replace and restart").isDisabled()).toBe(true);
    await dialog.getByLabel("Value").fill("new");
    await inspect("project-secret");
    await confirm("Replace and restart");
    await settled();

    await button("Back up…").click();
    await dialog.getByText(/Not backed up.*uploads/).waitFor();
    await inspect("project-backup");
    await confirm("Back up now");
    await page.getByRole("row", { name: /\/data.*(just now|ago)/ }).waitFor();
    await button("Restart all…").click();
    await dialog.getByText("/bakery/files").waitFor();
    await confirm("Restart");
    await settled();
    await follow("Logs");
    for (const text of ["bonjour with new key", MARKUP])
      await page.getByRole("log").getByText(text).first().waitFor();
    await inspect("project-logs");

    await follow("Services");
    await follow("Domains");
    await page.getByRole("row", { name: /bakery.example.com.*\/bakery\/web/ }).waitFor();
    await inspect("domains");
    await page.keyboard.press(":");
    await page.getByRole("combobox").fill("bakery");
    await page.getByRole("option", { name: "Project /bakery" }).click();
    await heading("/bakery");
    await follow("Services");
    await page.getByRole("link", { name: "Project /bakery" }).waitFor();
    await inspect("services-grouped");
    await visit("tasks?text=bakery");
    await page.getByRole("link", { name: "services", exact: true }).first().waitFor();
    await services.delete("/bakery", { force: true });
    for (const name of ["key", "restic"]) await secrets.remove(`bakery/${name}`);
  },

  "a service that cannot start says that it has no output, and its charts share an axis": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { services, secrets } = scene.operator;
    const web = app("/kiosk/web", "exec sleep 86400", {
      ...{ ports: ["http"], env: { KEY: { secret: "kiosk/key" } } },
      rimrock: { hosts: ["kiosk.example.com"] },
    });
    await services.deploy(web, { anyway: true });
    // The scene's agents have no router.
    await page.route("**/services/traffic?*", async (route) => {
      const { steps } = await (await route.fetch()).json();
      const total = { requests: 9, errors: 0, abandoned: 0, p50_ms: 20, p95_ms: 40, p99_ms: 50 };
      const busy = steps.map((it, at) => (at === 10 || at > 40 ? { ...it, ...total } : it));
      await route.fulfill({ json: { total, steps: busy } });
    });
    await visit("services/kiosk/web");
    await page.getByText("The output is unavailable. The task never started.").waitFor();
    await inspect("service-no-output");
    await secrets.set("kiosk/key", { value: Buffer.from("key") });
    await page.getByRole("img", { name: /^mem over time.*used/ }).waitFor();
    expect(await page.getByRole("heading", { name: "Last failure" }).count()).toBe(0);
    await inspect("service-charts");
    const usage = page.waitForRequest(/series\/tasks.*since=2d/);
    await page.getByLabel("Period").selectOption("hour");
    await usage;
    await page.unrouteAll({ behavior: "wait" });
    await services.delete("/kiosk", { force: true });
    await secrets.remove("kiosk/key");
  },

  "a team sees its project of 100 services without errors, in a few requests": async ({
    page,
    inspect,
  }) => {
    const { url, dataDir } = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
    const access = ["--master", url, "--token-file", join(dataDir, "admin-token")];
    const admin = (line: string) => succeed(rimrock([...line.split(" "), ...access]));
    const [token] = (await admin("token create --kind framework --principal ana --role ml")).out;
    const { services } = new Operator({ master: url, credentials: { token } });
    const apps = Array.from({ length: 100 }, (_, at) =>
      app(`model-${at}`, "serve", {
        ...{ instances: 0, role: "ml", ports: ["http"] },
        rimrock: at === 0 ? { hosts: ["ml.example.com"] } : {},
      }),
    );
    await services.deploy({ id: "/ml", apps }, { anyway: true });
    await page.goto(`${url}/ui/services/ml`);
    await page.getByLabel("Token or password").fill(token);
    const requests = [];
    page.on("response", (it) => /\/(ui|session)\b/.test(it.url()) || requests.push(it));
    await page.getByRole("button", { name: "Sign in", exact: true }).click();
    await page.getByRole("link", { name: "model-99" }).waitFor();
    await page.getByRole("table", { name: "Domains" }).waitFor();
    await page.getByRole("table", { name: "Deployments" }).waitFor();
    await inspect("project-team");
    expect(await page.getByRole("alert").allInnerTexts()).toEqual([]);
    expect(requests.filter((it) => it.status() === 403).map((it) => it.url())).toEqual([]);
    expect(requests.length).toBeLessThan(50);
  },
};
