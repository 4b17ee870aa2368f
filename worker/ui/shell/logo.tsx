/** Rimrock's mark: the layers of a mesa. */
export function Logo() {
  return (
    <svg class="logo" viewBox="0 0 24 24" aria-hidden="true">
      <path d="M6 3h12v5H6zM6 9.5h12l2.2 5H3.8zM3.1 16h17.8l2.2 5H.9z" />
    </svg>
  );
}
