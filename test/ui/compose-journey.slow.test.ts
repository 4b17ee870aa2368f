/** A real Compose project on real agents. After `apply`, everything happens in the browser. */
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startDocker } from "../compose/laptop.ts";
import { MAKE_IMAGES } from "../compose/random-project.ts";
import { TestBed } from "../network/bed.ts";
import { requirement } from "../support/require.ts";
import { DESKTOP, flawsOf, launchBrowser, watchFaults } from "./browser.ts";
import { handsOn } from "./journey.ts";

const needs = (["test-bed", "cni", "compose", "chromium"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "a Compose project in the web UI");

const FILE = `
services:
  web:
    image: plain
    command:
      - sh
      - -c
      - |
        echo "connecting to $$DB_HOST"
        sleep 1
        nc -w 2 $$DB_HOST 5432 -e true || { echo "fatal: no database at $$DB_HOST" >&2; exit 3; }
        echo "$$GREETING from web"
        exec sleep 3600
    environment: {DB_HOST: "127.0.0.1", GREETING: hello}
    depends_on: [db]
    restart: always
    stop_grace_period: 1s
    x-rimrock: {proofSeconds: 5, drainSeconds: 0}
  db:
    image: plain
    command: httpd -f -p 5432 -h /
    volumes: [data:/data]
    stop_grace_period: 1s
    x-rimrock: {proofSeconds: 0, drainSeconds: 0}
volumes: {data: }
`;

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  // `reboots` puts the image stores on a file system that overlayfs accepts.
  const bed = new TestBed({ reboots: true });
  let browser: Browser;

  beforeAll(async () => {
    await bed.open();
    await startDocker(bed.control);
    await bed.sh(`iptables -P FORWARD ACCEPT; ${MAKE_IMAGES}`);
    bed.control.write("/srv/store/compose.yaml", FILE);
    await bed.sh("rimrock apply -f /srv/store/compose.yaml");
    browser = await launchBrowser();
  }, 600_000);

  afterAll(async () => {
    await browser?.close();
    await bed.close();
  });

  test("a crash is explained, fixed by a variable, a change rolled back, and a machine retired", async () => {
    const context = await browser.newContext({ viewport: DESKTOP });
    context.setDefaultTimeout(90_000);
    const page = await context.newPage();
    const faults: string[] = [];
    watchFaults(page, faults);
    const { dialog, button, follow, confirm, badge } = handsOn(page);
    const inspect = async (name) => expect.soft(await flawsOf(page, name), name).toEqual([]);
    const logged = (text) => page.getByRole("log").getByText(text).first().waitFor();
    const deployed = (count) =>
      page
        .getByRole("row", { name: /^succeeded.*web/ })
        .nth(count - 1)
        .waitFor();
    const setVariable = async (name, value) => {
      await dialog.getByRole("combobox").selectOption(name);
      await dialog.getByLabel("Value").fill(value);
      await dialog.locator("ins").getByText(value).waitFor();
      await dialog.getByText("apply of the Compose file undoes this").waitFor();
      await inspect("compose-variable");
      await confirm("Save");
    };

    await page.goto(`${bed.url}/ui/services`);
    await page.getByLabel("Token or password").fill(bed.token);
    await button("Sign in").click();
    await follow("Project /store");
    await logged("fatal: no database at 127.0.0.1");
    await page.getByText(/Restarted \d+ times/).waitFor();
    await inspect("compose-project-failing");
    await follow("web");
    await page.getByRole("heading", { name: "Last failure", exact: true }).waitFor();
    await logged("connecting to 127.0.0.1");
    await logged("fatal: no database at 127.0.0.1");
    await inspect("compose-service-failing");
    await button("Change a variable…").click();
    await setVariable("DB_HOST", "db");
    await badge("running");
    await follow("/store");
    await deployed(1);
    expect(await page.getByText("Last failure").count()).toBe(0);

    await button("Variables /store/web").click();
    await setVariable("GREETING", "oops");
    await deployed(2);
    await button("Roll back /store/web").click();
    await dialog.locator("ins").getByText("hello").waitFor();
    await inspect("compose-rollback");
    await confirm("Roll back");
    await deployed(3);
    await inspect("compose-project");
    await follow("Logs");
    await logged("oops from web");
    await page.getByRole("log").getByText("hello from web").nth(1).waitFor();
    expect(await bed.operator.services.get("/store/web")).toMatchObject({
      state: "running",
      definition: { env: { DB_HOST: "db", GREETING: "hello" } },
    });

    await bed.sh("rimrock exec /store/db -- sh -c 'echo 42 >/data/rows'");
    const [{ hostname }] = (await bed.operator.services.get("/store/db")).instances;
    await follow("Summary");
    await page
      .getByRole("table", { name: "Volumes" })
      .getByRole("link", { name: hostname })
      .click();
    await button("Retire…").click();
    await dialog.getByLabel("to confirm").fill(hostname);
    await confirm("Retire");
    await badge("gone");
    await page.goto(`${bed.url}/ui/services/store`);
    await page.getByRole("row", { name: /^running db/ }).waitFor();
    expect(await bed.sh("rimrock exec /store/db -- cat /data/rows")).toBe("42");
    expect(faults).toEqual([]);
  }, 600_000);
});
