package drain

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// ID identifies a template. It is stable across restarts and machines.
type ID [8]byte

// String returns 16 lower-case hex digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText reads 16 hex digits.
func (id *ID) UnmarshalText(text []byte) error {
	if len(text) != 2*len(id) {
		return fmt.Errorf("must be %d hex digits, got %d characters", 2*len(id), len(text))
	}
	if _, err := hex.Decode(id[:], text); err != nil {
		return fmt.Errorf("must be %d hex digits, got %q", 2*len(id), text)
	}
	return nil
}

// Other is the text of the overflow template.
const Other = "other"

// Template is a mined pattern with its statistics.
type Template struct {
	ID ID
	// Leaf is the template's position in the parse tree.
	Leaf Leaf
	// Tokens form the template text when concatenated.
	Tokens []string
	// Floor is the minimum number of constant tokens.
	Floor int
	// Count is the number of matched lines. For Other, it includes evicted templates.
	Count uint64
	// First and Last are the earliest and latest line timestamps.
	First, Last time.Time
	// Severity is the highest severity number seen.
	Severity int32
	// Aliases lists the IDs of templates merged into this one, oldest first.
	Aliases []ID
	// Example is a prefix of the line that created the template.
	Example string

	rank    float64 // eviction rank; see Miner.touch
	changed bool
}

// Leaf identifies a tree leaf by token count and key token. The key is empty for lines without a
// constant token and for keys beyond maxKeys.
type Leaf struct {
	Length int
	Token  string
}

// Text returns the template with wildcards.
func (t *Template) Text() string { return strings.Join(t.Tokens, "") }

// match returns the number of constant tokens that line matches and the total number of constants.
func (t *Template) match(line Tokens) (equal, constants int) {
	for i, token := range t.Tokens {
		if isWildcard(token) {
			continue
		}
		constants++
		if token == string(line.At(i)) {
			equal++
		}
	}
	return equal, constants
}

// generalize replaces the tokens that differ from the line with wildcards and reports whether any
// changed.
func (t *Template) generalize(line Tokens) bool {
	widened := false
	for i, token := range t.Tokens {
		if isWildcard(token) {
			continue
		}
		if at := line.At(i); token != string(at) {
			t.Tokens[i] = wildcardFor(token, at)
			widened = true
		}
	}
	return widened
}

// covers reports whether t matches every line of u, a template in the same leaf.
func (t *Template) covers(u *Template) bool {
	for i, token := range t.Tokens {
		if token != u.Tokens[i] && !isWildcard(token) {
			return false
		}
	}
	return true
}

// wildcardFor returns the wildcard for two tokens, keeping a shared leading space and trailing
// separator.
func wildcardFor(a string, b []byte) string {
	w := Wildcard
	if a[0] == ' ' && b[0] == ' ' {
		w = " " + w
	}
	if last := a[len(a)-1]; last == b[len(b)-1] && isSeparator(last) && last != '>' {
		w += string(last)
	}
	return w
}

// isWildcard reports whether a token is a wildcard without comparable text.
func isWildcard[T string | []byte](token T) bool {
	i := 0
	found := false
	for i < len(token) {
		if len(token)-i >= len(Wildcard) && string(token[i:i+len(Wildcard)]) == Wildcard {
			i += len(Wildcard)
			found = true
			continue
		}
		if isWordByte(token[i]) {
			return false
		}
		i++
	}
	return found
}

// Tokens is a tokenized line. It aliases its Scanner's buffers.
type Tokens struct {
	form []byte
	ends []int
}

// Len is the number of tokens.
func (t Tokens) Len() int { return len(t.ends) }

// At returns token i.
func (t Tokens) At(i int) []byte {
	if i == 0 {
		return t.form[:t.ends[0]]
	}
	return t.form[t.ends[i-1]:t.ends[i]]
}

// Text returns the canonical form.
func (t Tokens) Text() string { return string(t.form) }

// strings copies the tokens out of the Scanner.
func (t Tokens) strings() []string {
	text := string(t.form)
	out, start := make([]string, len(t.ends)), 0
	for i, end := range t.ends {
		out[i], start = text[start:end], end
	}
	return out
}

// key returns the first token without a value; nil when there is none.
func (t Tokens) key() []byte {
	for i := range t.ends {
		if token := t.At(i); !bytes.Contains(token, []byte(Wildcard)) {
			return token
		}
	}
	return nil
}

func (t Tokens) constants() int {
	n := 0
	for i := range t.ends {
		if !isWildcard(t.At(i)) {
			n++
		}
	}
	return n
}

// makeID hashes the service and a template's initial text, separated by a zero byte.
func makeID(service, form string) ID {
	h := xxhash.New()
	_, _ = h.WriteString(service)
	_, _ = h.Write([]byte{0})
	_, _ = h.WriteString(form)
	return ID(h.Sum(nil))
}
