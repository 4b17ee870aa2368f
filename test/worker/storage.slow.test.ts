/** What the objects store, and how they come back. */
// An object imports these while it blocks its events. On a busy machine, transforming them there
// takes longer than the 30 s that workerd allows.
import "../../worker/frameworks/host/framework-host.ts";
import "../../worker/frameworks/index.ts";
import { describeAll } from "./suites.ts";

describeAll(import.meta.glob("./storage/*.ts"));
