// The author name for audit entries and version history, persisted in localStorage.

const nameKey = "triflow.name";

/** Returns the last name entered, or an empty string. */
export function storedName(): string {
  try {
    return localStorage.getItem(nameKey) ?? "";
  } catch {
    return ""; // storage may be disabled
  }
}

export function storeName(name: string): void {
  try {
    localStorage.setItem(nameKey, name);
  } catch {
    // Without storage, the user enters the name each time.
  }
}
