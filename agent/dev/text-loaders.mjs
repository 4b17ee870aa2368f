/** For esbuild: the files that the sources import as text. `wrangler.toml` has the Worker's. */
export const TEXT_LOADERS = { ".sql": "text", ".sh": "text", ".pl": "text" };
