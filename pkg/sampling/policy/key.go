package policy

import (
	"fmt"
	"math"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxKeyFields = 8
	// maxPartBytes is the length to which each key value is truncated.
	maxPartBytes = 128
	// separator delimits the values of a key.
	separator = 0x1f
)

// keyField is a root span field that is part of a budget key.
type keyField struct {
	source keySource
	attr   string
}

type keySource uint8

const (
	keyService keySource = iota
	keyOperation
	keyStatus
	keySpan
	keyResource
)

func (c *compiler) keyFields(path string, m *samplingv1.Policy, p *policy) {
	list := m.GetKeyFields()
	if n := len(list); n > maxKeyFields {
		c.errorf(path+".key_fields", "%d fields, want at most %d", n, maxKeyFields)
		return
	}

	if m.GetBudget() == "" && len(list) > 0 {
		c.errorf(path+".key_fields", "requires a budget")
	}

	w := m.GetWeight()
	inRange := w >= 0 && !math.IsInf(w, 0)
	lacksBudget := w > 0 && m.GetBudget() == ""
	if !inRange || lacksBudget {
		c.errorf(path+".weight", "%v, must be positive and requires a budget", w)
	}

	for i, text := range list {
		source, attr, _ := strings.Cut(text, ".")
		f := keyField{attr: attr}
		switch {
		case text == "service":
		case text == "operation":
			f.source = keyOperation
		case text == "status":
			f.source = keyStatus
		case source == "span" && attr != "":
			f.source = keySpan
		case source == "resource" && attr != "":
			f.source = keyResource
		default:
			c.errorf(fmt.Sprintf("%s.key_fields[%d]", path, i), "%q, want service, operation, status, span.KEY or resource.KEY", text)
		}

		p.keys = append(p.keys, f)
	}
}

// appendKey appends the key of a trace; without a root all values are empty.
func (p *policy) appendKey(dst []byte, t *Trace) []byte {
	if len(p.keys) == 0 {
		return dst
	}

	root := t.Spans.Root()
	var v *otlp.Traces
	var s *otlp.Span
	if root >= 0 {
		v, s = t.Spans.At(root)
	}

	for i, f := range p.keys {
		if i > 0 {
			dst = append(dst, separator)
		}
		if root < 0 {
			continue
		}

		switch f.source {
		case keyService:
			name := t.Spans.Service(root)
			dst = append(dst, name[:min(len(name), maxPartBytes)]...)
		case keyOperation:
			dst = appendPart(dst, v.BytesOf(s.Name))
		case keyStatus:
			dst = append(dst, [...]string{"unset", "ok", "error"}[worse(0, s.Status)]...)
		case keySpan:
			value, _ := v.SpanAttr(s, f.attr)
			dst = appendValue(dst, value)
		case keyResource:
			value, _ := v.ResourceAttr(s.Resource, f.attr)
			dst = appendValue(dst, value)
		}
	}
	return dst
}

func appendValue(dst []byte, v otlp.Value) []byte {
	var buf [maxNumberLen]byte
	return appendPart(dst, appendText(buf[:0], v))
}

func appendPart(dst, part []byte) []byte { return append(dst, part[:min(len(part), maxPartBytes)]...) }
