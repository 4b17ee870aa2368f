/** Puts each problem of `rimrock status` on one line, as `PROBLEM: CAUSE NEXT: COMMAND`. */
export function unfolded(status: string): string {
  return status.replace(/^( {2}\S.*)\n {4}/gm, "$1: ").replace(/\n {4,}/g, " ");
}
