/** `rimrock database migrate`, which `npm run history:migrate` runs too. */
import { Secret } from "../../../worker/std/secret.ts";
import { defineCommand, failUsage } from "../toolkit/command.ts";

export const databaseMigrate = defineCommand({
  name: "database migrate",
  summary: "Create or upgrade the history tables in PostgreSQL",
  description: `Connects to the database in the environment variable DATABASE_URL, and changes only the schema
"rimrock". The migration is atomic, and safe to run again.`,
  examples: ["rimrock database migrate"],
  isLocal: true,
  run: async (_, { environment, terminal, json }) => {
    const url =
      environment.DATABASE_URL ||
      failUsage("DATABASE_URL is not set; set it to postgresql://USER:PASSWORD@HOST/DATABASE");
    // Other commands need not load the driver.
    const { migrate } = await import("../database/migrate.ts");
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
