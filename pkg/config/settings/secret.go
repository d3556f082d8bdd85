package settings

// Secret is a setting that is redacted when it is formatted, logged or marshaled. Convert it to a
// string to read the value.
type Secret string

// String returns "***", or "" for an empty secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "***"
}

// GoString returns s.String().
func (s Secret) GoString() string { return s.String() }

// MarshalText returns s.String().
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }
