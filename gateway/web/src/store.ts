import { useEffect, useState } from "preact/hooks";

/** An observable value shared between components, such as the current route. */
export interface Store<T> {
  get(): T;
  set(value: T): void;
  subscribe(listener: () => void): () => void;
}

export function createStore<T>(initial: T): Store<T> {
  let value = initial;
  const listeners = new Set<() => void>();

  return {
    get: () => value,
    set(next) {
      if (Object.is(next, value)) return;
      value = next;
      for (const l of [...listeners]) l();
    },
    subscribe(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}

/** Returns the store's value and re-renders when it changes. */
export function useStore<T>(store: Store<T>): T {
  const [, rerender] = useState(0);
  const seen = store.get();
  useEffect(() => {
    const stop = store.subscribe(() => rerender((n) => n + 1));
    // The value may have changed between render and this effect.
    if (!Object.is(seen, store.get())) rerender((n) => n + 1);
    return stop;
  }, [store]);
  return seen;
}
