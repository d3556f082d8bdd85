package settings

import (
	"errors"
	"net/url"
	"strings"
)

// Redacted replaces secrets in output.
const Redacted = "***"

var errRedacted = errors.New("contains the redaction marker " + Redacted + "; replace it with the secret or remove the setting")

// Secret is a setting that is redacted when it is formatted, logged or marshaled. Convert it to a
// string to read the value.
type Secret string

// String returns Redacted, or "" for an empty secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return Redacted
}

// GoString returns s.String().
func (s Secret) GoString() string { return s.String() }

// MarshalText returns s.String().
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText rejects Redacted, so that printed configuration is not loaded without its secrets.
func (s *Secret) UnmarshalText(text []byte) error {
	if strings.TrimSpace(string(text)) == Redacted {
		return errRedacted
	}

	*s = Secret(text)
	return nil
}

// URL is an address whose user information and query are redacted when it is formatted, logged or
// marshaled. Use Secret if the path may be a credential. Convert it to a string to read the value.
type URL string

// String returns u with its user information and query replaced by Redacted. It does not parse u,
// so it also redacts invalid URLs, such as one with an unescaped character in the password.
func (u URL) String() string {
	scheme, rest, found := strings.Cut(string(u), "://")
	scheme += "://"
	if !found {
		scheme, rest = "", string(u)
	}

	at, query := strings.LastIndex(rest, "@"), strings.IndexAny(rest, "?#")
	if query >= 0 && query < at { // the @ may be in the query, or the ? in the password
		return scheme + Redacted
	}
	if query >= 0 {
		rest = rest[:query+1] + Redacted
	}
	if at >= 0 {
		rest = Redacted + rest[at:]
	}
	return scheme + rest
}

// GoString returns u.String().
func (u URL) GoString() string { return u.String() }

// MarshalText returns u.String().
func (u URL) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText rejects a URL that String has redacted.
func (u *URL) UnmarshalText(text []byte) error {
	s := string(text)
	if s == Redacted || strings.HasPrefix(s, Redacted+"@") || strings.Contains(s, "://"+Redacted) ||
		strings.HasSuffix(s, "?"+Redacted) || strings.HasSuffix(s, "#"+Redacted) {
		return errRedacted
	}

	*u = URL(s)
	return nil
}

// RedactError redacts the URL in an error from net/http or net/url. Other errors, including those
// that wrap such an error, are returned unchanged.
func RedactError(err error) error {
	e, ok := err.(*url.Error) //nolint:errorlint // a wrapping error has already formatted the URL
	switch {
	case !ok:
		return err
	case e.Op == "parse": // the cause may quote part of a password
		return errors.New("invalid URL " + URL(e.URL).String())
	}
	return &url.Error{Op: e.Op, URL: URL(e.URL).String(), Err: e.Err}
}
