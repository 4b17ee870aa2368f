/** How fast an agent writes a project's files into a new volume, beside the release 4753b7ef. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { archiveOf, digestOfContent } from "../../agent/compose/local-folder.ts";
import { withArchive } from "../../agent/containerizer/images/project-archive.ts";
import { updateFiles } from "../../agent/containerizer/images/update-files.ts";
import { assert } from "../../worker/std/assert.ts";
import { unpackCommit } from "./earlier-commit.ts";
import type { Benchmark } from "./figure.ts";

const RELEASE = "4753b7ef";
const PER_FOLDER = 100;

export const projectFiles: Benchmark = {
  name: "project-files",
  async measure({ quick }) {
    const folders = quick ? 2 : 400;
    const top = mkdtempSync(join(tmpdir(), "rimrock-bench-"));
    const account = { userId: process.getuid?.() ?? 0, groupId: process.getgid?.() ?? 0 };
    const time = async (write: (update) => Promise<unknown>): Promise<number> => {
      const volume = mkdtempSync(join(top, "volume-"));
      // Neither pays for what the other has left in the cache.
      execFileSync("sync", ["-f", top]);
      const startMs = performance.now();
      await write({ volume, scratch: top, subPath: "src", version: "1", account });
      const ms = performance.now() - startMs;
      const written = readdirSync(join(volume, "src"), { recursive: true }).length;
      assert(written === folders * (PER_FOLDER + 1), "every file was written");
      return ms;
    };
    try {
      writeFileSync(join(top, "archive"), archive(folders));
      const old = await released(join(top, "released"));
      const before = await time((update) =>
        old.withArchive(top, "archive", (it) => old.updateFiles(it, update)),
      );
      const samples: number[] = [];
      for (let round = 0; round < 3; round++)
        samples.push(
          await time((update) =>
            withArchive(top, { ...update, name: "archive" }, (it) => updateFiles(it, update)),
          ),
        );
      const name = `writing ${folders * PER_FOLDER} project files`;
      return [
        { figure: { name, unit: "ms" }, samples },
        { figure: { name: `${name} with ${RELEASE}`, unit: "ms" }, samples: [before] },
        {
          figure: {
            name: `${RELEASE} ÷ now`,
            unit: "times",
            budget: quick ? undefined : { atLeast: 5 },
          },
          samples: samples.map((ms) => before / ms),
        },
      ];
    } finally {
      rmSync(top, { recursive: true });
    }
  },
};

function archive(folders: number): Buffer {
  const folder = (path: string) => ({ path, content: "folder" as const, mode: 0o755 });
  const file = (path: string) => {
    const text = Buffer.from(`module.exports = "${path}";\n`);
    return {
      path,
      content: digestOfContent(text),
      mode: 0o644,
      bytes: text.length,
      read: () => text,
    };
  };
  const entries = Array.from({ length: folders }, (_, at) => [
    folder(`/${at}`),
    ...Array.from({ length: PER_FOLDER }, (_, name) => file(`/${at}/${name}.js`)),
  ]);
  return Buffer.concat([
    ...archiveOf({ entries: [folder(""), ...entries.flat()], omitted: [] }).read(),
  ]);
}

async function released(folder: string) {
  mkdirSync(folder);
  const outfile = join(folder, "update.mjs");
  const contents = 'export * from "./project-archive.ts"; export * from "./update-files.ts";';
  const resolveDir = join(unpackCommit(RELEASE), "agent/containerizer/images");
  await build({
    stdin: { contents, resolveDir },
    outfile,
    bundle: true,
    platform: "node",
    format: "esm",
  });
  return await import(pathToFileURL(outfile).href);
}
