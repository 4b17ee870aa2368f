import { EventSource } from "eventsource";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { endEverything, killAndAwaitRestart, rimrock, startCluster, succeed } from "../harness.ts";

afterEach(endEverything);

test("an EventSource, `rimrock events` and --watch miss nothing when the control plane is killed", async () => {
  const cluster = await startCluster({ agents: 1 });
  const command = (name: string, ...words: string[]) =>
    rimrock([name, "--master", cluster.url, ...words]);
  const source = new EventSource(`${cluster.url}/events?after=0`);
  onTestFinished(() => source.close());
  const seen = [];
  source.onmessage = ({ data }) => seen.push(JSON.parse(data));
  const follower = command("events", "-f", "--type", "task.failed", "--json");
  const watcher = command("ps", "--all", "--watch", "-o", "{{.message}}");
  const codes = (events) =>
    events.filter(({ type }) => type === "task.failed").map(({ task }) => task.status.exit_code);
  const printed = () => codes(follower.out.map((line) => JSON.parse(line)));
  const patience = { timeout: 60_000 };

  await expect.poll(() => follower.err, patience).toEqual(["no events match"]);
  expect(await command("run", "--", "sh", "-c", "exit 3").ended).toBe(3);
  await expect.poll(printed, patience).toEqual([3]);
  await expect.poll(() => watcher.out.join(), patience).toContain("status 3");
  await killAndAwaitRestart(cluster, "control-plane");
  expect(await command("run", "--", "sh", "-c", "exit 4").ended).toBe(4);

  await expect
    .poll(() => [codes(seen), printed()], patience)
    .toEqual([
      [3, 4],
      [3, 4],
    ]);
  expect(seen.map(({ number }) => number)).toEqual(seen.map((_, at) => at + 1));
  await expect.poll(() => watcher.out.join(), patience).toContain("status 4");
  follower.child.kill("SIGINT");
  expect(await follower.ended).toBe(0);
  expect((await succeed(command("events"))).out.join("\n")).toMatch(
    /task\.failed +Task .* on .* failed: .*status 4/,
  );
  const late = command("events", "-f", "--after", "1@other");
  expect([await late.ended, late.err.join()]).toEqual([
    1,
    expect.stringContaining("Events were missed"),
  ]);
});
