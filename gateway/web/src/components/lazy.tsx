import type { ComponentChildren } from "preact";
import { useQuery } from "../query";
import { QueryView } from "./states";

/**
 * Returns a component whose code is loaded on first render. wrapFallback wraps the loading and error
 * states.
 */
export function lazy<P extends object>(
  name: string,
  load: () => Promise<(props: P) => ComponentChildren>,
  wrapFallback: (fallback: ComponentChildren) => ComponentChildren = (fallback) => fallback,
): (props: P) => ComponentChildren {
  return function Lazy(props: P) {
    const result = useQuery(`module ${name}`, load);
    const Component = result.data;
    return Component ? <Component {...props} /> : wrapFallback(<QueryView query={result}>{() => null}</QueryView>);
  };
}
