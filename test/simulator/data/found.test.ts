/** The bugs that the model has found, as fixed sequences. Its oracle checks each of them. */
import { expect, test } from "vitest";
import { runDataModel } from "./user.ts";

/** Runs the steps with pauses, and expects a running database, by default without problems. */
async function expectRecovery(kind, stepsOf, verdict = /Nothing needs attention/): Promise<string> {
  const trace = await runDataModel(1, async (user) => {
    user.kind = kind;
    for (const step of ["storePassword", ...stepsOf(user, user.site)]) {
      await user.site.world.sleep(15_000);
      await (typeof step === "string" ? user[step]() : step());
    }
    await user.check();
    expect(user.site.oracle.writers.size).toBe(kind === "set" ? 2 : 1);
  });
  expect(trace.at(-1)).toMatch(verdict);
  return trace.join("\n");
}

const writerOf = (site) => [...site.oracle.writers].at(-1);

function move(user) {
  const { host, volume } = writerOf(user.site);
  const to = user.site.hosts.find((it) => it !== host);
  return user.run(`volume move ${volume} --agent ${to.name} -y`);
}

test("a writer waits for the task that its given-up instance has started since the export", () =>
  expectRecovery("shared", (user, site) => [
    () => Object.assign(site, { stopTimesMs: [2_500] }),
    ...["apply", "export", () => move(user)],
    ...[() => writerOf(site).host.restart("restarts", 50_000), "import"],
  ]));

test("a member that had not started at the export continues on its moved volume", () =>
  expectRecovery("set", (user) => [
    () => user.apply().then(() => user.export()),
    ...[() => move(user), "import"],
  ]));

test.each(["own", "shared"])("a volume (%s) on an agent that the export lacks is found", (kind) =>
  expectRecovery(kind, (_, site) => {
    for (const host of site.hosts) host.losePower(55_000);
    const restartSlowly = () => writerOf(site).host.restart("restarts", 60_000);
    return ["apply", "export", "check", restartSlowly, "import"];
  }),
);

test("an instance that was stopped at the export replaces the task on its volume", async () => {
  await expectRecovery("own", (user) => [
    ...["apply", () => user.run("service scale /shop/db 0"), "export"],
    ...["apply", "import", "apply"],
  ]);
});

test("a service starts after the hold that a returned agent's first offer begins", () =>
  expectRecovery("own", (user, site) => [
    ...["apply", "export"],
    () => site.hosts.find((it) => it !== writerOf(site).host).losePower(600_000),
    // By then, the requests for its records are minutes apart, so the offer comes first.
    ...["import", () => site.world.sleep(240_000)],
    ...[() => user.run("service scale /shop/db 0"), () => site.heal()],
    () => user.run("service scale /shop/db 1"),
  ]));

test("a restore warns of a machine that becomes unreachable meanwhile", async () => {
  const trace = await expectRecovery(
    "own",
    (user, site) => [
      "apply",
      async () => {
        const { host } = writerOf(site);
        const to = site.hosts.find((it) => it !== host);
        await user.run("volume backup /shop/db");
        host.cutOff(300_000);
        await site.world.sleep(45_000);
        await user.restore(undefined, () =>
          user.run(`volume restore /shop/db --agent ${to.name} -y`),
        );
      },
    ],
    /1 problem needs attention A volume .* is reachable again/,
  );
  expect(trace).toMatch(/Stopping .* make sure that n\d is off/);
});

test("a rename says that it starts empty, although the name has a replaced copy", () =>
  expectRecovery("own", (user, site) => [
    ...["apply", () => move(user), () => user.run("service delete /shop/db -y")],
    ...[() => site.oracle.release(() => true), "rename", "rename"],
  ]));

test("a restore does not replace a volume that an orphaned task writes to", async () => {
  const trace = await expectRecovery("shared", (user) => [
    ...["apply", () => user.run("volume backup /shop/db"), "export", "rename", "import"],
    ...[() => user.run("volume restore /shop/db -y"), "apply"],
  ]);
  expect(trace).toContain("An orphaned task of /shop/store is writing");
});

test("a service does not start on the incomplete copy of a move that the export lacks", () =>
  expectRecovery("shared", (user, site) => {
    for (const host of site.hosts) host.losePower(55_000);
    const interruptMove = async () => {
      const { host } = writerOf(site);
      await Promise.all([move(user), site.world.sleep(500).then(() => site.server.killCommand())]);
      host.restart("restarts", 60_000);
    };
    return ["apply", "export", "check", interruptMove, "import"];
  }));
