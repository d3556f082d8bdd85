import type { ComponentChildren } from "preact";
import { useLoad } from "../load";
import { Show } from "./states";

/**
 * Returns a component whose code is loaded on first render. wrapFallback wraps the loading and error
 * states.
 */
export function later<P extends object>(
  name: string,
  code: () => Promise<(props: P) => ComponentChildren>,
  around: (instead: ComponentChildren) => ComponentChildren = (instead) => instead,
): (props: P) => ComponentChildren {
  return function Later(props: P) {
    const loaded = useLoad(`module ${name}`, code);
    const Loaded = loaded.data;
    return Loaded ? <Loaded {...props} /> : around(<Show of={loaded}>{() => null}</Show>);
  };
}
