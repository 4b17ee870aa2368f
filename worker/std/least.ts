/** The smallest of the numbers that are present. */
export function least(numbers: readonly (number | undefined)[]): number | undefined {
  let found: number | undefined;
  for (const number of numbers)
    if (number !== undefined && (found === undefined || number < found)) found = number;
  return found;
}
