/** Appends a query to the path. It omits undefined values, and repeats the name for a list. */
export function withParameters(path: string, parameters: object): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) {
    for (const item of [value ?? []].flat()) query.append(name, String(item));
  }
  return query.size === 0 ? path : `${path}?${query}`;
}
