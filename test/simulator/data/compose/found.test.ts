/** The bugs that the model has found, as fixed sequences. Its oracle checks each of them. */
import { expect, test } from "vitest";
import { runsAllCases } from "../../../support/repetitions.ts";
import { runComposeModel } from "./user.ts";

/** Starts from an applied project with `app` on ./data and `db` on a named volume. */
async function expectHealthy(steps): Promise<void> {
  const trace = await runComposeModel(1, async (user) => {
    const app = { name: "app", source: "./data", replicas: 1 };
    const db = { name: "db", source: "pgdata", replicas: 1 };
    Object.assign(user.project.commit, { name: "shop", services: { app, db } });
    user.clone();
    user.runLocally();
    await user.apply();
    await user.check();
    await steps(user);
    await user.check();
  });
  expect(trace.join("\n")).not.toContain("were not updated");
}

test("the last configuration file of a folder can be deleted", () =>
  expectHealthy((user) => user.edit("conf.d/site.conf", true)));

test("an edit arrives after its folder was renamed", () =>
  expectHealthy(async (user) => {
    await user.edit("config.json");
    user.project.mount("app", "./server");
    user.project.commit.config["app.ini"] = "edited";
    user.site.oracle.maySeed = true;
    user.renamesFirst = true;
    await user.apply();
    await user.check();
    await user.edit("config.json", true);
  }));

test("a renamed project keeps its database's image, although it takes the data over later", () =>
  expectHealthy(async (user) => {
    user.publish();
    user.renamesFirst = false;
    await user.renameProject("store");
  }));

if (runsAllCases)
  test("a project takes its data back to a name that has a detached volume", () =>
    expectHealthy(async (user) => {
      user.renamesFirst = false;
      await user.renameProject("store");
      await user.renameProject("shop");
      await user.renameProject("store");
    }));

if (runsAllCases)
  test("a database does not start between the renames of its folder and of its file", async () => {
    expect((await runComposeModel(5870)).join("\n")).toContain("$ service stop /shop/ledger");
  });

test("a checkout's .gitkeep restarts nothing after an apply without git", async () => {
  expect((await runComposeModel(6401)).join("\n")).not.toContain("add 1 file: data/.gitkeep");
});
