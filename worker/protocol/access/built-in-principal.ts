/** Tells a built-in framework from a real Marathon or Chronos, which has the same name. */
export function builtInPrincipal(frameworkName: string): string {
  return `rimrock:${frameworkName}`;
}

export function isBuiltIn(framework: { name: string; principal?: string | null }): boolean {
  return framework.principal === builtInPrincipal(framework.name);
}
