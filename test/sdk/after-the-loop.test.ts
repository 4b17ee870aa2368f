/** What a scheduler does instead of dropping a call or a field silently. */
import { expect, test, vi } from "vitest";
import { responseError } from "../../worker/sdk/error.ts";
import { FRAMEWORK, subscribed } from "./start-scheduler.ts";

test("teardown removes the framework after the loop has ended", async () => {
  const { cluster, scheduler, controller, failed, proxy } = await subscribed();
  controller.abort();
  await cluster.wait(failed);
  proxy.away = true;
  await expect(cluster.wait(scheduler.teardown())).rejects.toMatchObject({ code: "UNAVAILABLE" });
  proxy.away = false;
  await cluster.wait(scheduler.teardown());
  const { get_frameworks } = await cluster.wait(cluster.operator.ask({ type: "GET_FRAMEWORKS" }));
  expect(get_frameworks.completed_frameworks).toHaveLength(1);
});

test("a replaced scheduler does not come back to tear down its successor", async () => {
  const { cluster, scheduler, failed, proxy } = await subscribed();
  await subscribed({ framework: { ...FRAMEWORK, id: { value: scheduler.frameworkId } } }, cluster);
  await cluster.wait(failed);
  await expect(cluster.wait(scheduler.teardown())).rejects.toMatchObject({
    code: "NOT_SUBSCRIBED",
  });
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(1);
});

test("a scheduler that has left the loop does not tear down a later successor", async () => {
  const { cluster, scheduler, controller, failed, proxy } = await subscribed();
  controller.abort();
  await cluster.wait(failed);
  await subscribed({ framework: { ...FRAMEWORK, id: { value: scheduler.frameworkId } } }, cluster);
  await expect(cluster.wait(scheduler.teardown())).rejects.toMatchObject({ code: "FAILED_OVER" });
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(1);
});

test("an unknown field gets one warning, and the task still runs", async () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  const { launch, reported } = await subscribed();
  const command = { value: "sleep 100", environment: { MODE: "dry-run" } };
  await launch({ task_id: "a", command }, { task_id: "b", command });
  await reported("b", "TASK_RUNNING");
  expect(warn.mock.calls).toEqual([[expect.stringContaining("command.environment.MODE")]]);
  warn.mockRestore();
});

test("a proxy's error page is not quoted", () => {
  const { message } = responseError({ url: "http://h", status: 502, body: "<html>\n<h1>Bad" });
  expect(message).toBe("the server is unavailable (HTTP 502 from http://h)");
});
