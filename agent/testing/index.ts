/** The entry `rimrock/testing`: clusters for the tests of frameworks, services and jobs. */
/// <reference lib="esnext.disposable" preserve="true" />

export type { Duration } from "./arguments.ts";
export type { CliOptions, CommandLine, Definitions } from "./commands.ts";
export { type EverySeedOptions, everySeed } from "./faults/every-seed.ts";
export type { Fault } from "./faults/faults.ts";
export type { CallName, EventName } from "./faults/messages.ts";
export type { FaultKind } from "./faults/random.ts";
export type { FaultOptions } from "./faults/rules.ts";
export { LocalCluster, type LocalClusterOptions } from "./local-cluster.ts";
export type { TestProgram } from "./program.ts";
export type { LaunchedTask, RanTask, TaskBehavior, TestTask } from "./tasks.ts";
export type { AgentOptions, TestAgent } from "./test-agent.ts";
export {
  type MasterOptions,
  TestCluster,
  type TestClusterOptions,
  type TestConnection,
  type TestMaster,
  type WaitOptions,
} from "./test-cluster.ts";
