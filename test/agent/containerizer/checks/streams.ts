/** Commands with streams of their own, and at terminals. */
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { ContainerSpec } from "../../../../agent/containerizer/containerizer.ts";
import { type CommandPipes, openPipes } from "../../../../agent/host/containers/input.ts";
import { inLab, type Lab, output, run, start, until, within } from "../harness.ts";
import type { Checks } from "../suite.ts";

const size = { rows: 33, columns: 101 };

async function piped(
  lab: Lab,
  command: string,
  over: Partial<ContainerSpec> = {},
): Promise<{ spec: ContainerSpec; pipes: CommandPipes }> {
  const pipes = await openPipes();
  assert.ok(pipes.ok, pipes.ok ? "" : pipes.error);
  const { streams } = pipes.value;
  const spec = await start(lab, command, { streams, ...over });
  pipes.value.closeStreams();
  return { spec, pipes: pipes.value };
}

export const streamChecks: Checks = {
  "opening /dev/stdout or /dev/stderr again loses no output": (kind) =>
    inLab(kind, async (lab) => {
      const command =
        "echo 1; echo a >&2; echo 2 >/dev/stdout; echo b >/dev/stderr; echo c | tee /dev/stderr";
      const { stdout, stderr } = await run(lab, command);
      assert.deepEqual([stdout, stderr], ["1\n2\nc\n", "a\nb\nc\n"]);
    }),

  "all output is in the files when a container has ended": (kind) =>
    inLab(kind, async (lab) => {
      const { stdout, stderr } = await run(lab, "sleep 600 & seq 20000 >&2; exec seq 30000");
      assert.deepEqual([stdout.slice(-6), stderr.slice(-6)], ["30000\n", "20000\n"]);
    }),

  "a nested command can open /dev/stdin after its input has ended": (kind) =>
    inLab(kind, async (lab) => {
      const { containerId: inside, sandboxDirectory } = await start(lab, "sleep 60");
      const command = "cat >/dev/null; cat /dev/stdin; echo done";
      const { pipes } = await piped(lab, command, { inside, sandboxDirectory });
      pipes.stdin.end("script");
      assert.equal(await within(10_000, text(pipes.stdout)), "done\n");
    }),

  "a command with streams reads and writes them, and its sandbox stays empty": (kind) =>
    inLab(kind, async (lab) => {
      const { spec, pipes } = await piped(lab, "cat; echo told >/proc/self/fd/2; exit 3");
      pipes.stdin.end("asked");
      const [out, errors] = await within(
        10_000,
        Promise.all([text(pipes.stdout), text(pipes.stderr)]),
      );
      assert.equal(out, "asked");
      assert.equal(errors, "told\n");
      const termination = await within(10_000, lab.containerizer.wait(spec.containerId));
      assert.deepEqual(termination, { kind: "EXITED", code: 3, waitStatus: 3 << 8 });
      assert.equal(existsSync(join(spec.sandboxDirectory, "stdout")), false);
    }),

  "a command blocks on unread output, and ends when its reader closes": (kind) =>
    inLab(kind, async (lab) => {
      const { spec, pipes } = await piped(lab, "exec cat /dev/zero");
      const usage = await lab.containerizer.usage(spec.containerId);
      assert.ok(usage.ok);
      for (const end of [pipes.stdin, pipes.stdout, pipes.stderr]) end.destroy();
      const termination = await within(10_000, lab.containerizer.wait(spec.containerId));
      assert.equal(termination.kind, "SIGNALED");
    }),

  "a terminal has its size from the start, and programs are notified of a resize": (kind) =>
    inLab(kind, async (lab) => {
      // stty(1) sets rows and columns one after the other, so one resize may send two signals.
      const command =
        "test -t 0 && test -t 1 && test -t 2 && stty size; trap 'signalled=1' WINCH; " +
        `echo ready; until [ "$signalled" ] && [ -e go ]; do sleep 0.05; done; stty size; exit 5`;
      const spec = await start(lab, command, { terminal: size });
      await until("it is ready", () => output(spec, "stdout").includes("ready"));
      const resized = await lab.containerizer.resize(spec.containerId, { rows: 7, columns: 9 });
      assert.deepEqual(resized, { ok: true, value: undefined });
      writeFileSync(join(spec.sandboxDirectory, "go"), "");
      const termination = await within(10_000, lab.containerizer.wait(spec.containerId));
      assert.equal(output(spec, "stdout"), "33 101\r\nready\r\n7 9\r\n");
      assert.deepEqual(termination, { kind: "EXITED", code: 5, waitStatus: 5 << 8 });
    }),

  "a terminal can be resized right after launch, and the latest size wins": (kind) =>
    inLab(kind, async (lab) => {
      const command = "stty size; while [ ! -e go ]; do sleep 0.02; done; stty size";
      const specs = await Promise.all(
        Array.from({ length: 3 }, async () => {
          const spec = await start(lab, command, { terminal: size });
          const sizes = [5, 6, 7].map((rows) => ({ rows, columns: 9 }));
          const done = sizes.map((next) => lab.containerizer.resize(spec.containerId, next));
          for (const resized of await Promise.all(done)) assert.ok(resized.ok);
          return spec;
        }),
      );
      for (const spec of specs) {
        writeFileSync(join(spec.sandboxDirectory, "go"), "");
        await within(10_000, lab.containerizer.wait(spec.containerId));
        assert.match(output(spec, "stdout"), /\r\n7 9\r\n$/);
      }
    }),

  "terminal input is echoed, and Ctrl-C sends a signal": (kind) =>
    inLab(kind, async (lab) => {
      // The kernel signals before it echoes, and echoes between the pieces of a write. So each side
      // waits until the other's text is whole.
      const command =
        "trap 'signalled=1' INT; read line; echo got $line; " +
        `until [ "$signalled" ] && [ -e go ]; do sleep 0.05; done; echo caught; exit 6`;
      const { spec, pipes } = await piped(lab, command, { terminal: size });
      let seen = "";
      pipes.stdout.on("data", (piece) => {
        seen += piece;
      });
      pipes.stdin.write("hello\r");
      await until("the line is read", () => seen.includes("got hello\r\n"));
      pipes.stdin.write("\x03");
      await until("Ctrl-C is echoed", () => seen.includes("^C"));
      writeFileSync(join(spec.sandboxDirectory, "go"), "");
      const termination = await within(10_000, lab.containerizer.wait(spec.containerId));
      assert.deepEqual(termination, { kind: "EXITED", code: 6, waitStatus: 6 << 8 });
      await until("the last line is read", () => seen.includes("caught\r\n"));
      assert.equal(seen, "hello\r\ngot hello\r\n^Ccaught\r\n");
    }),

  "arguments and environment reach a command at a terminal untouched": (kind) =>
    inLab(kind, async (lab) => {
      const argv = ["printf", "%s|", "it's", "$HOME", "a\nb", ""];
      const ran = await run(lab, "", {
        command: { shell: false, value: "printf", arguments: argv },
        terminal: size,
      });
      assert.equal(ran.stdout, "it's|$HOME|a\r\nb||");
      const environment = { PATH: "/usr/bin:/bin", SHELL: "/no/such; echo 'shell'" };
      const told = await run(lab, 'echo "$SHELL"', { terminal: size, environment });
      assert.equal(told.stdout, "/no/such; echo 'shell'\r\n");
    }),

  "a container without a terminal cannot be given a size": (kind) =>
    inLab(kind, async (lab) => {
      const spec = await start(lab, "sleep 60");
      const { containerId } = spec;
      const error = { code: "NO_TERMINAL", containerId };
      assert.deepEqual(await lab.containerizer.resize(containerId, size), { ok: false, error });
      await lab.containerizer.destroy(containerId);
      const gone = { code: "CONTAINER_NOT_RUNNING", containerId };
      const late = await lab.containerizer.resize(containerId, size);
      assert.deepEqual(late, { ok: false, error: gone });
    }),
};
