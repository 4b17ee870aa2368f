/** Arithmetic on IPv4 subnets, which are written like 10.0.0.0/24. An address counts as a /32. */

export function isIpv4(text: string): boolean {
  const parts = text.split(".");
  return parts.length === 4 && parts.every((part) => /^\d{1,3}$/.test(part) && Number(part) < 256);
}

export function rangeOf(cidr: string): { readonly first: number; readonly last: number } {
  const [address = "", length = 32] = cidr.split("/");
  const number = address.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
  const size = 2 ** (32 - Number(length));
  const first = number - (number % size);
  return { first, last: first + size - 1 };
}

/** Wraps around at the subnet's end. */
export function addressIn(subnet: string, index: number): string {
  const { first, last } = rangeOf(subnet);
  const address = first + (index % (last - first + 1));
  return [24, 16, 8, 0].map((shift) => (address >>> shift) & 255).join(".");
}

export function overlaps(one: string, other: string): boolean {
  const [a, b] = [rangeOf(one), rangeOf(other)];
  return a.first <= b.last && b.first <= a.last;
}
