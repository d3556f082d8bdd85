package filter

import (
	"bytes"
	"encoding/binary"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// rootColumn is a dictionary of the values that an intrinsic of the root has in the traces of a StatisticsBuilder. Each
// value is a text with its length. Statistics have the column only if it has all values.
type rootColumn struct {
	dictionary []byte
	isPartial  bool
}

// rootColumnName is like commonColumnName for the column of RootService or RootName.
func rootColumnName(i Intrinsic) string { return "\x00" + string(i) }

func (c *rootColumn) reset() { *c = rootColumn{dictionary: c.dictionary[:0]} }

func (c *rootColumn) add(text []byte) {
	for r := (codec.Reader{Buf: c.dictionary}); len(r.Buf) > 0; {
		if bytes.Equal(r.Bytes(), text) {
			return
		}
	}

	// A summary replaces invalid UTF-8.
	if len(c.dictionary)+len(text) >= maxDictionaryBytes || !utf8.Valid(text) {
		c.isPartial = true
		return
	}

	c.dictionary = codec.AppendBytes(c.dictionary, text)
}

func (c *rootColumn) appendTo(dst []byte, i Intrinsic) []byte {
	if c.isPartial {
		return dst
	}

	dst = binary.LittleEndian.AppendUint32(dst, columnID([]byte(rootColumnName(i))))
	dst = binary.AppendUvarint(dst, uint64(1+len(c.dictionary)))

	return append(append(dst, formRoots), c.dictionary...)
}

// addRoot adds the root of a trace to the root columns.
func (b *StatisticsBuilder) addRoot(t *otlp.Traces, service func(resource int32) string) {
	if b.rootServices.isPartial && b.rootNames.isPartial {
		return
	}

	root := certainRoot(t)
	if root == nil {
		b.rootServices.isPartial = true
		b.rootNames.isPartial = true

		return
	}

	b.rootServices.add([]byte(service(root.Resource)))
	b.rootNames.add(t.BytesOf(root.Name))
}

// certainRoot returns the only span without a parent, unless another span has its ID. Otherwise, only the tree of the
// trace determines its root, and certainRoot returns nil.
func certainRoot(t *otlp.Traces) (root *otlp.Span) {
	for i := range t.Spans {
		if !t.Spans[i].Parent.IsZero() {
			continue
		}
		if root != nil {
			return nil
		}

		root = &t.Spans[i]
	}

	for i := range t.Spans {
		if s := &t.Spans[i]; root != nil && s != root && s.ID == root.ID {
			return nil
		}
	}

	return root
}

// MayMatchRoot returns false only if, given their roots, no span of the traces that were added with AddTrace satisfies e.
func (s Statistics) MayMatchRoot(e Expr) bool {
	return !s.isKnown() || s.mayMatchRootColumn(e, RootService) && s.mayMatchRootColumn(e, RootName)
}

func (s Statistics) mayMatchRootColumn(e Expr, i Intrinsic) bool {
	wanted := columnID([]byte(rootColumnName(i)))

	for id, content := range s.columns() {
		if id != wanted || content[0] != formRoots {
			continue
		}

		r := codec.Reader{Buf: content[1:]}
		for len(r.Buf) > 0 {
			if mayMatchGiven(e, i, stringValue(r.Bytes())) {
				return true
			}
		}

		return r.Failed
	}

	return true
}

// mayMatchGiven reports whether a span may satisfy e if an intrinsic has a value.
func mayMatchGiven(e Expr, i Intrinsic, v fieldValue) bool {
	return match(e, false, func(f Field, condition Expr, negated bool) bool {
		if f.Intrinsic != i {
			return !negated
		}

		return v.satisfies(condition)
	})
}
