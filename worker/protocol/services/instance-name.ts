/** The short names by which people refer to the instances of one service. */

interface Named {
  readonly id: string;
  readonly member?: number;
}

/** Its number in a set, or else the start of its UUID. */
export function instanceName({ id, member }: Named): string {
  return member === undefined ? id.slice(-36, -28) : String(member);
}

/** Also takes the instance's id, its UUID, and the id of one of its tasks. */
export function isNamed(instance: Named, word: string): boolean {
  const { id } = instance;
  return [instanceName(instance), id, id.slice(-36)].includes(word) || word.startsWith(`${id}.`);
}
