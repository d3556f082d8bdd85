/** The number of service colors: CSS classes hue-0 to hue-11. */
export const hueCount = 12;

/**
 * Assigns hues by name hash, so that a service tends to keep its color across pages. Collisions take
 * the next free hue. Hues are reused once all are taken.
 */
export function assignHues(names: readonly string[]): Map<string, number> {
  const out = new Map<string, number>();
  const taken = new Set<number>();
  for (const name of [...new Set(names)].sort()) {
    if (taken.size === hueCount) taken.clear();
    let hue = hash(name) % hueCount;
    while (taken.has(hue)) hue = (hue + 1) % hueCount;
    taken.add(hue);
    out.set(name, hue);
  }

  return out;
}

// FNV-1a, 32 bits.
function hash(text: string): number {
  let h = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) h = Math.imul(h ^ text.charCodeAt(i), 0x01000193) >>> 0;
  return h;
}
