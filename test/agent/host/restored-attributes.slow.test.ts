/** What the restic on the PATH restores beside the files' content. */
import { execFileSync } from "node:child_process";
import { mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { digHoles } from "../../../agent/host/backups/backup-tasks.ts";
import { Repository } from "../../../agent/host/backups/repository.ts";
import { prepareRestic } from "../../../agent/host/backups/restic.ts";
import { requirement } from "../../support/require.ts";
import { cleanUp, temporaryDirectory } from "./agent-process.ts";

const needs = (["root", "restic", "python"] as const).map(requirement);
const lacking = needs.find(({ missing }) => missing);
afterAll(() => cleanUp());

const python = (cwd: string, code: string): string =>
  execFileSync("python3", ["-c", `import os\n${code}`], { cwd, encoding: "utf8" });
const FILL = `
for name in 'file', 'program', 'sparse': open(name, 'w').write('x')
for name in 'program', 'sparse': os.truncate(name, 20_000_000)
os.link('file', 'hard'); os.chmod('program', 0o755); os.setxattr('file', 'user.type', b'jpeg')
os.setxattr('program', 'security.capability', bytes.fromhex('0100000200200000' + '00' * 12))
os.setxattr('file', 'system.posix_acl_access', bytes.fromhex(
  '0200000001000400ffffffff02000400d204000004000000ffffffff10000400ffffffff20000000ffffffff'))`;
const LIST = `print(*sorted(it for name in ('hard', 'program') for it in os.listxattr(name)))`;

test.skipIf(lacking)(
  (lacking ?? needs[0]).title("a restore keeps attributes, but gives a tenant no capability"),
  async () => {
    const [data, repository] = [join(temporaryDirectory(), "data"), temporaryDirectory()];
    mkdirSync(data);
    python(data, FILL);
    const { signal } = new AbortController();
    async function open(options, snapshot?: string) {
      const [scratch, secrets] = [temporaryDirectory(), { RESTIC_PASSWORD: "x" }];
      const restic = await prepareRestic({ repository, secrets, scratch, folders: [], ...options });
      return { scratch, it: new Repository(restic, { series: "/a", snapshot }, signal) };
    }
    const writer = await open({ folders: [data] });
    await writer.it.initialize();
    const { id } = await writer.it.backUp({ bytes: 1 });
    for (const confinement of [undefined, { hostPaths: [repository] }]) {
      const { it, scratch } = await open({ confinement }, id);
      const { hasHoles } = await it.restore("restored", { isConfined: Boolean(confinement) });
      if (!hasHoles) await digHoles({ scratch, signal });
      const folder = join(scratch, "restored/data");
      expect(python(folder, LIST).replaceAll("security.selinux ", "")).toBe(
        `${confinement ? "" : "security.capability "}system.posix_acl_access user.type\n`,
      );
      expect(statSync(join(folder, "file")).nlink).toBe(2);
      expect(statSync(join(folder, "sparse")).blocks * 512).toBeLessThan(10e6);
    }
  },
  120_000,
);
