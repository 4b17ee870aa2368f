// Append only. An object stores how many of these it has run.
import first from "./0000_first.sql";

export const migrations = [first];
