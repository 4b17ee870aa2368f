/** A Vite plugin that imports shell and Perl scripts as text, as the bundles do. */
export const scriptsAsText = {
  name: "scripts-as-text",
  transform: (text: string, path: string): string | undefined =>
    /\.(sh|pl)$/.test(path) ? `export default ${JSON.stringify(text)};` : undefined,
};
