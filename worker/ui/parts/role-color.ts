/** Gives each role a color, which it keeps from page to page. */

const COLORS = 8;
const slots = new Map<string, number>();

/** The custom property of a role's color. Up to eight `roles` shown together all differ. */
export function roleProperty(role: string, roles: readonly string[]): string {
  const shown = [...new Set([...roles, role])].sort();
  const taken = new Set<number>();
  const lacking = shown.filter((each) => {
    const slot = slots.get(each);
    if (slot === undefined || (taken.has(slot) && shown.length <= COLORS)) return true;
    taken.add(slot);
    return false;
  });
  for (const each of lacking) {
    let slot = slots.size % COLORS;
    while (taken.size < COLORS && taken.has(slot)) slot = (slot + 1) % COLORS;
    slots.set(each, slot);
    taken.add(slot);
  }
  return `--series-${slots.get(role)}`;
}

/** As a CSS value: "var(--series-2)". */
export function roleColor(role: string, roles: readonly string[]): string {
  return `var(${roleProperty(role, roles)})`;
}
