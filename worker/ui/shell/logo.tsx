/** Rimrock's mark: the layers of a mesa. */
export function Logo() {
  return (
    <svg class="logo" viewBox="0 0 24 24" aria-hidden="true">
      <path d="M5 4h11v3.5H5zM5 9h11l.5 3H19l4 8H1l4-6z" />
    </svg>
  );
}
