// The name that a user enters for audit entries and version history while authentication is
// disabled. It is persisted in localStorage.

const nameKey = "triflow.name";

/** Returns the last name entered, or an empty string. */
export function storedName(): string {
  try {
    return localStorage.getItem(nameKey) ?? "";
  } catch {
    return ""; // storage may be disabled
  }
}

/** Returns and stores the value of a form's AuthorField. It is empty if the user is signed in. */
export function submittedAuthor(form: FormData): string {
  const name = String(form.get("author") ?? "").trim();
  try {
    if (name) localStorage.setItem(nameKey, name);
  } catch {
    // Without storage, the user enters the name each time.
  }

  return name;
}
