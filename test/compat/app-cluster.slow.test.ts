/** Today's code boots the machine on which release 88ec2754 ran `app-cluster.ts`. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startDocker } from "../compose/laptop.ts";
import { endEverything } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { AppCluster } from "./app-cluster.ts";
import { unpackArchive } from "./release-files.ts";

const needs = (["nftables", "docker", "compose", "restic", "curl"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "the stored apps of 88ec2754");

// Each test continues with the cluster as the previous one left it.
describe.skipIf(needs.some(({ missing }) => missing))(title, { timeout: 180_000 }, () => {
  const cluster = new AppCluster();
  const eventually = (read: () => Promise<string>) =>
    expect.poll(read, { timeout: 60_000, interval: 500 });

  /** `version` is in the image, `photo` in the named volume, and `order` in the relative folder. */
  async function expectShop(files: { version: string; photo: string; order: string }) {
    const pages = `http://${cluster.machine.address}:8000/{version,media/file,data/file}`;
    await eventually(() => cluster.sh(`curl -fsS -m 5 '${pages}'`)).toBe(
      [files.version, files.photo, files.order].join("\n"),
    );
    await eventually(() => cluster.exec("/shop/worker", "cat /media/file")).toBe(files.photo);
    await eventually(() => cluster.exec("/shop/web", "stat -c %u:%g:%a data/file")).toBe(
      "70:71:640",
    );
  }

  beforeAll(() => cluster.start(unpackArchive("88ec2754-apps", "/var/lib")), 180_000);
  afterAll(async () => {
    await cluster.machine.dismantle();
    await endEverything();
  });

  test("the project starts by itself, from its image and with its data", async () => {
    await expectShop({ version: "one", photo: "second photo", order: "second order" });
  });

  test("an image that only the control plane has stored starts too", async () => {
    await cluster.sh("rimrock service scale /shop/spare 1");
    await eventually(() => cluster.exec("/shop/spare", "cat spare")).toBe("one");
  });

  test("an unshared volume keeps its data, also through an update", async () => {
    await eventually(() => cluster.exec("notes", "cat data/file")).toBe("note");
    await cluster.sh(`echo 'env: {VERSION: two}' >>notes.yaml
      rimrock apply -f notes.yaml --timeout 1m`);
    expect(await cluster.exec("notes", "echo $VERSION; cat data/file")).toBe("two\nnote");
  });

  test("the pending tasks of Slurm arrays run to their end, and no task runs twice", async () => {
    await eventually(() => cluster.sh("cat slurm/begun-3.out")).toBe("start");
    expect(await cluster.sh("squeue -hr -t PENDING -o %i | sort")).toBe("2_4\n2_6\n2_8");
    await cluster.sh("touch slurm/finish");
    await eventually(() => cluster.sh("squeue -h")).toBe("");
    expect((await cluster.sh("sacct -nPX -j 1,2 -o JobID,State | sort")).split("\n")).toEqual([
      "1_1|COMPLETED",
      // The power cut ended it, and it has --no-requeue.
      expect.stringMatching(/^1_2\|(FAILED|NODE_FAIL)$/),
      ...["1_3", "2_4", "2_6", "2_8"].map((it) => `${it}|COMPLETED`),
    ]);
    const output = await cluster.sh("cd slurm; for it in *.out; do echo $it $(cat $it); done");
    expect(output.split("\n")).toEqual([
      "begun-1.out start hello early 1",
      "begun-2.out start",
      "begun-3.out start hello early 3",
      "pending-4.out start hello late 4",
      "pending-6.out start hello late 6",
      "pending-8.out start hello late 8",
    ]);
  });

  test("applying the project again keeps its data, and the volume stays shared", async () => {
    await startDocker(cluster.machine);
    await cluster.sh("echo two >shop/version; rimrock apply -f shop/compose.yaml --timeout 2m");
    await expectShop({ version: "two", photo: "second photo", order: "second order" });
    await cluster.exec("/shop/worker", "echo third photo >/media/file");
    expect(await cluster.exec("/shop/web", "cat media/file")).toBe("third photo");
  });

  test("the old backup is listed beside a new one, and restores both volumes", async () => {
    const [old] = JSON.parse(await cluster.sh("cat backups.json"));
    await cluster.sh("rimrock volume backup /shop/web");
    const listed = JSON.parse(await cluster.sh("rimrock volume backups /shop/web --json"));
    expect(listed).toHaveLength(2);
    expect(listed).toContainEqual(expect.objectContaining(old));
    await cluster.sh(`rimrock volume restore /shop/web --backup ${old.id}`);
    await expectShop({ version: "two", photo: "first photo", order: "first order" });
  });
});
