/** QEMU without hardware acceleration, which on test machines is often present but broken. */

/** With a newer processor Linux copies by `rep movsb`, which QEMU emulates a byte at a time. */
export function machineOptions({ cpus }: { readonly cpus: number }): string[] {
  const options = "-accel tcg,thread=multi -cpu Nehalem -m 1024 -display none -nodefaults";
  return [...options.split(" "), "-smp", String(cpus)];
}

/**
 * QEMU translates code anew for each address that it runs at, so random addresses make every exec
 * slow. Guards against speculation and zeroed allocations only cost time here.
 */
export const KERNEL_OPTIONS =
  "console=ttyS0 quiet panic=-1 norandmaps mitigations=off init_on_alloc=0";
