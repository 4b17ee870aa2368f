// Append only. The release before must still work with the migrated schema.
import history from "./0000_history.sql";
import usage from "./0001_usage.sql";
import authors from "./0002_authors.sql";

export const migrations = { "0000_history": history, "0001_usage": usage, "0002_authors": authors };
