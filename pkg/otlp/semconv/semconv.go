// Package semconv lists the attributes of the OpenTelemetry semantic conventions that Triflow reads,
// each with its older spellings. Code that reads a renamed attribute takes its keys from here.
//
// The tests compare the table with the semconv packages of the Go SDK, so they fail when an update
// of the SDK renames an attribute. All functions are safe for concurrent use.
package semconv

// Attribute identifies an attribute under all of its spellings. The zero value is no attribute.
type Attribute uint8

// Keys returns the spellings of a, newest first. The caller must not modify the result.
func (a Attribute) Keys() []string { return spellings[a] }

// Value returns the first value that get has for a spelling of a, or "".
func (a Attribute) Value(get func(key string) string) string {
	for _, key := range spellings[a] {
		if value := get(key); value != "" {
			return value
		}
	}
	return ""
}

// Lookup returns the attribute with the given spelling, or 0, and whether that spelling is the
// newest. If several attributes have it, Lookup returns the first in the table. It does not allocate.
func Lookup(key []byte) (a Attribute, isNewest bool) {
	if len(key) >= len(byLength) {
		return 0, false
	}

	for _, s := range byLength[len(key)] {
		// Keys share prefixes, so the last byte rules out most of them.
		if s.key[len(key)-1] == key[len(key)-1] && s.key == string(key) {
			return s.attribute, s.isNewest
		}
	}
	return 0, false
}

// All returns all attributes in the order of the table.
func All() []Attribute {
	all := make([]Attribute, 0, len(spellings))
	for a := 1; a < len(spellings); a++ {
		all = append(all, Attribute(a))
	}
	return all
}

type spelling struct {
	key       string
	attribute Attribute
	isNewest  bool
}

// byLength indexes the table by the length of a key, which is faster than a map. It is never modified.
var byLength = indexByLength()

func indexByLength() (index [][]spelling) {
	for _, a := range All() {
		for age, key := range a.Keys() {
			for len(index) <= len(key) {
				index = append(index, nil)
			}

			index[len(key)] = append(index[len(key)], spelling{key: key, attribute: a, isNewest: age == 0})
		}
	}
	return index
}
