/** `rimrock database migrate`, which `npm run history:migrate` runs too. */
import { Secret } from "../../../worker/std/secret.ts";
import { defineCommand, failUsage } from "../toolkit/command.ts";

export const databaseMigrate = defineCommand({
  name: "database migrate",
  summary: "Create or upgrade the history's tables in PostgreSQL",
  description: `Connects to the database that the variable DATABASE_URL names, and changes only its schema
"rimrock". A run takes effect wholly or not at all, and may be repeated at any time.`,
  examples: ["rimrock database migrate"],
  isLocal: true,
  run: async (_, { environment, terminal, json }) => {
    const url =
      environment.DATABASE_URL ||
      failUsage("set DATABASE_URL to postgresql://USER:PASSWORD@HOST/DATABASE");
    // Other commands need not load the driver.
    const { migrate } = await import("../../database/migrate.ts");
    const { migrations } = await import("../../../migrations/history/migrations.js");
    const applied = await migrate(new Secret(url), migrations);
    const lines = [
      ...applied.map((name) => `Applied ${name}`),
      "The history database is up to date.",
    ];
    terminal.out(`${json ? JSON.stringify({ applied }) : lines.join("\n")}\n`);
    return 0;
  },
});
