import { createStore } from "./store";

/** The user's preference; "system" follows the operating system. */
export type Theme = "system" | "light" | "dark";

const storageKey = "triflow.theme";

/** The active theme. public/theme.js applies the stored preference before the first paint. */
export const theme = createStore<Theme>((document.documentElement.dataset.theme as Theme | undefined) ?? "system");

export function isDark(): boolean {
  if (theme.get() === "system") return matchMedia("(prefers-color-scheme: dark)").matches;
  return theme.get() === "dark";
}

/** Applies and persists a theme. */
export function setTheme(next: Theme): void {
  if (next === "system") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = next;
  try {
    if (next === "system") localStorage.removeItem(storageKey);
    else localStorage.setItem(storageKey, next);
  } catch {
    // Without storage, the preference lasts until reload.
  }

  theme.set(next);
}

export function toggleTheme(): void {
  setTheme(isDark() ? "light" : "dark");
}
