// Package labelcodec encodes label sets. Unlike Labels.Bytes, the encoding is stable across versions.
package labelcodec

import (
	"encoding/binary"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// Append appends the number of labels and their length-prefixed names and values, ordered by name.
func Append(b []byte, ls labels.Labels) []byte {
	b = binary.AppendUvarint(b, uint64(ls.Len()))
	ls.Range(func(l labels.Label) { b = codec.AppendBytes(codec.AppendBytes(b, l.Name), l.Value) })
	return b
}

// Get returns the value of one label of an encoded set, or "" if it is absent.
func Get(encoded []byte, name string) string {
	r := codec.Reader{Buf: encoded}
	for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
		if key, value := r.Bytes(), r.Bytes(); string(key) == name {
			return string(value)
		}
	}
	return ""
}

// Read reverses Append. The result does not alias r, and is empty if r fails.
func Read(r *codec.Reader) labels.Labels {
	text := string(r.Buf) // one copy serves all names and values
	next := func() string {
		n := len(r.Bytes())
		return text[len(text)-len(r.Buf)-n:][:n]
	}
	ls := make([]labels.Label, 0, 16)
	for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
		ls = append(ls, labels.Label{Name: next(), Value: next()})
	}
	if r.Failed {
		return labels.EmptyLabels()
	}
	return labels.New(ls...)
}
