/** What the objects store, and how they come back. */
import { describeAll } from "./suites.ts";

describeAll(import.meta.glob("./storage/*.ts"));
