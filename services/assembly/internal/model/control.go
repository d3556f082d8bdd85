package model

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// ControlTrace adapts a TraceView to the detectors in package control.
type ControlTrace struct {
	*TraceView
	TraceID id.Trace
}

// ID implements control.Trace.
func (t *ControlTrace) ID() id.Trace { return t.TraceID }

// Tree implements control.Trace.
func (t *ControlTrace) Tree() *tree.Tree { return t.TraceView.Tree }

// Name implements control.Trace.
func (t *ControlTrace) Name(i int32) []byte { return t.Request(i).BytesOf(t.Entries[i].Name) }

// State implements control.Trace.
func (t *ControlTrace) State(i int32) []byte { return t.Request(i).BytesOf(t.Entries[i].State) }

// Flags implements control.Trace.
func (t *ControlTrace) Flags(i int32) uint32 { return uint32(t.Entries[i].Flags) }

// Text implements control.Trace.
func (t *ControlTrace) Text(i int32, keys ...string) string { return t.AttrText(i, keys...) }

// Argument hashes the URL of a server span, or all attributes of any other span.
func (t *ControlTrace) Argument(i int32) (digest uint64, known bool) {
	kind := t.TraceView.Tree.Spans[i].Kind
	var h xxhash.Digest
	h.Reset()

	for key, value := range t.Request(i).SpanAttrs(&otlp.Span{Raw: t.Entries[i].Raw}) {
		if kind.Receives() && !isURLAttr(key) {
			continue
		}

		known = true
		_, _ = h.Write(key)
		if text, ok := value.Bytes(); ok {
			_, _ = h.Write(text)
		} else if n, ok := value.Int(); ok {
			_, _ = h.Write(binary.LittleEndian.AppendUint64(nil, uint64(n)))
		}
	}
	return h.Sum64(), known
}

// isURLAttr reports whether key is a current or deprecated attribute for the request URL.
func isURLAttr(key []byte) bool {
	attribute, _ := semconv.Lookup(key)
	return attribute == semconv.URLFull || attribute == semconv.URLPath || attribute == semconv.URLQuery
}
