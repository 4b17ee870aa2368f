/** What a run of CI does, in which order, and what each stage records. */
import { DURATIONS, isSlow, longestFirst, total } from "./durations.ts";
import { EMULATED } from "./emulated.ts";
import type { Check, Records } from "./records.ts";
import type { Runtime, Stage } from "./run-tests.ts";
import { isCheapCheck } from "./tiers.ts";

export const VITEST = [
  "node_modules/.bin/vitest",
  "run",
  "--config",
  "test/vitest.config.ts",
] as const;
/** The sum of the files' durations. Four run at once, so an interruption loses a quarter hour. */
const PART_SECONDS = 3_600;

export interface Selection {
  /** Includes the files of `npm test`. */
  readonly firstTier: readonly string[];
  readonly secondTier: readonly string[];
  readonly onInstallerNode: readonly string[];
}

export interface Setting {
  readonly records: Records;
  readonly resume: boolean;
  /** From 1: the only part of the second tier to run. The last is that on the installer's Node. */
  readonly part?: number | undefined;
  readonly ordinaryUser: Runtime;
  /** For the second tier. */
  readonly allCases: Runtime;
  readonly installerNode: Runtime;
  /** Packs the Worker. */
  readonly deployment: Stage;
  /** Waits for the programs that the slow tests need. */
  readonly installation: Stage;
}

export function planStages(selection: Selection, setting: Setting): Stage[] {
  const { firstTier, secondTier, onInstallerNode } = selection;
  const { records, resume, allCases, installerNode } = setting;
  const pending = (files: readonly string[], runtime?: Runtime): string[] =>
    files.filter((file) => !(resume && records.has(checkOf(file, runtime))));
  const [slow, others] = [firstTier.filter(isSlow), firstTier.filter((file) => !isSlow(file))];
  // The cheap checks that are not slow read every file, so their records would prove nothing.
  const cheap = [...others, ...pending(slow)].filter(isCheapCheck).sort();
  // Records must not change the parts, which different machines may run.
  const parts = [
    ...inParts(secondTier.filter((file) => !EMULATED.includes(file))).map((files) => ({
      files,
      runtime: allCases,
    })),
    // No other file may run beside these, so in separate parts each would leave a core idle.
    { files: secondTier.filter((file) => EMULATED.includes(file)), runtime: allCases },
    { files: onInstallerNode, runtime: installerNode },
  ].map(({ files, runtime }, at, { length }) =>
    filesStage(
      records,
      `second tier, part ${at + 1} of ${length}`,
      pending(files, runtime),
      runtime,
    ),
  );
  if (setting.part !== undefined) {
    const stage = parts[setting.part - 1];
    if (!stage) throw new Error(`The second tier has the parts 1 to ${parts.length}.`);
    return stage.files?.length ? [setting.deployment, setting.installation, stage] : [];
  }
  const stages: Stage[] = [
    { ...filesStage(records, "cheap checks", cheap), failsFast: true },
    setting.deployment,
    ...npmTestStages(others, setting),
    filesStage(records, "first tier", pending(slow.filter((file) => !isCheapCheck(file)))),
    ...parts,
  ];
  return stages.filter(({ files }) => files?.length !== 0);
}

function checkOf(file: string, runtime?: Runtime): Check {
  return { kind: "file", file, runtime: runtime?.name };
}

function filesStage(
  records: Records,
  name: string,
  files: readonly string[],
  runtime?: Runtime,
): Stage {
  const checksOf = (paths: readonly string[]): Check[] => paths.map((it) => checkOf(it, runtime));
  return {
    name,
    command: ["npm", "run", "--silent", "test:file", "--", ...files],
    files,
    runtime,
    // A failure overrules an earlier pass with the same inputs, also if the stage is interrupted.
    onStart: () => records.remove(checksOf(files)),
    onEnd: (passed) => records.add(checksOf(files.filter((file) => passed.has(file)))),
  };
}

/** `npm test` has one record, which includes the tests that it leaves to root. */
function npmTestStages(files: readonly string[], setting: Setting): Stage[] {
  const { records, resume, ordinaryUser: runtime, installation } = setting;
  const check: Check = { kind: "npm test" };
  if (resume && records.has(check)) return [installation];
  const record = (passed: ReadonlySet<string>): void => {
    if (files.every((file) => passed.has(file))) records.add([check]);
  };
  return [
    {
      name: "npm test",
      command: ["npm", "test"],
      files,
      runtime,
      onStart: () => records.remove([check]),
    },
    installation,
    { name: "tests that need root", command: VITEST, takesSkipped: true, onEnd: record },
  ];
}

/** Each part gets long and short files, so that its workers finish at about the same time. */
function inParts(files: readonly string[]): string[][] {
  const seconds = total(
    files.map((file) => DURATIONS.get(file)),
    "seconds",
  );
  const length = Math.max(Math.ceil(seconds / PART_SECONDS), 1);
  const sorted = files.toSorted(longestFirst);
  return Array.from({ length }, (_, part) => sorted.filter((_, at) => at % length === part));
}
