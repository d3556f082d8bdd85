package document

import "strings"

// Redacted replaces the content of a document that the caller must not read. Keys are not kept,
// because a secret can parse as a YAML key, as in {api-key:SECRET}.
const Redacted = "# The content is redacted. Reading it requires the operate role."

// IsRedacted reports whether content is derived from Redacted.
func IsRedacted(content string) bool { return strings.Contains(content, Redacted) }
