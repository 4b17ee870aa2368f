/** QEMU without hardware acceleration, which on test machines is often present but broken. */

/**
 * With a newer processor Linux copies by `rep movsb`, which QEMU emulates a byte at a time. With a
 * second one, the guest's kernel can crash ("Oops: int3") while it patches its own code.
 */
export const MACHINE = "-accel tcg -cpu Nehalem -m 1024 -smp 1 -display none -nodefaults";

/**
 * QEMU translates code anew for each address that it runs at, so random addresses make every exec
 * slow. Guards against speculation and zeroed allocations only cost time here.
 */
export const KERNEL_OPTIONS =
  "console=ttyS0 quiet panic=-1 norandmaps mitigations=off init_on_alloc=0";
