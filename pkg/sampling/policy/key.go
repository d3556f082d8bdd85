package policy

import (
	"fmt"
	"math"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxKeyFields = 8
	// maxKeys bounds the keys of a policy in one Memory. Further ones share OtherKeys.
	maxKeys = 500
	// maxPartBytes bounds what a key has of one value.
	maxPartBytes = 128
	// separator stands between the values of a key.
	separator = 0x1f
)

// OtherKeys is the key of traces whose own would be one too many.
const OtherKeys = "*"

// keyName names a key of a policy.
type keyName struct{ policy, key string }

// threshold gives that of a key. One that is not known has that of the others, so that many new ones do not break a budget;
// without any, it is kept.
func (s *Set) threshold(name keyName) threshold.Threshold {
	if t, known := s.thresholds[name]; known {
		return t
	}
	if t, known := s.thresholds[keyName{name.policy, OtherKeys}]; known {
		return t
	}
	return s.thresholds[keyName{}]
}

// keyField is one thing of the root that traces are told apart by.
type keyField struct {
	of   keySource
	attr string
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
		c.fault(path+".key_fields", "%d fields, want at most %d", n, maxKeyFields)
		return
	}
	if m.GetBudget() == "" && len(list) > 0 {
		c.fault(path+".key_fields", "given without a budget, want one")
	}
	if w := m.GetWeight(); !(w >= 0) || math.IsInf(w, 0) || w > 0 && m.GetBudget() == "" {
		c.fault(path+".weight", "%v, want more than 0, and a budget", w)
	}
	for i, text := range list {
		of, attr, _ := strings.Cut(text, ".")
		f := keyField{attr: attr}
		switch {
		case text == "service":
		case text == "operation":
			f.of = keyOperation
		case text == "status":
			f.of = keyStatus
		case of == "span" && attr != "":
			f.of = keySpan
		case of == "resource" && attr != "":
			f.of = keyResource
		default:
			c.fault(fmt.Sprintf("%s.key_fields[%d]", path, i), "%q, want service, operation, status, span.KEY or resource.KEY", text)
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
		switch f.of {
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
	var room [longestNumber]byte
	return appendPart(dst, appendText(room[:0], v))
}

func appendPart(dst, part []byte) []byte { return append(dst, part[:min(len(part), maxPartBytes)]...) }
