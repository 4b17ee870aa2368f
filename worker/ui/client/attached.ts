import { useLayoutEffect } from "hono/jsx/dom";

/**
 * An effect that runs once the component's elements are in the document. Hono's `useEffect` runs
 * twice, and loses a clean-up, if the component is drawn again before the next frame.
 */
export function useAttached(
  effect: () => (() => void) | undefined,
  keys: readonly unknown[],
): void {
  useLayoutEffect(() => {
    let cleanUp: (() => void) | undefined;
    const frame = requestAnimationFrame(() => {
      cleanUp = effect();
    });
    return () => {
      cancelAnimationFrame(frame);
      cleanUp?.();
    };
  }, keys);
}
