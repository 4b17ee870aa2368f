export const migrations: Readonly<Record<string, string>>;
