/** Calls and streams, as clients see them. */
import { describeAll } from "./suites.ts";

describeAll(import.meta.glob("./clients/*.ts"));
