package tracesample

import (
	"cmp"
	"iter"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/trace/tree"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

const (
	// maxAttributes limits the attributes of a trace. Those nearest to its root are kept.
	maxAttributes = 256
	// maxAttributeBytes is the length of a key or value above which an attribute is omitted.
	maxAttributeBytes = 128
	// maxKeys limits the keys that a reader remembers. Further keys are classified each time.
	maxKeys = 4096
	// pipelineMask is the text with which a pipeline replaces masked data.
	pipelineMask = "***"
)

var (
	// outcomeKey matches the attributes that describe the result of an operation.
	outcomeKey = regexp.MustCompile(`(?i)(^|[._])(errors?|exception|status|status_?code|response|result|outcome|success|retry|retries)($|[._])`)
	// runtimeKey matches the attributes that describe the instrumentation, the process or a connection.
	runtimeKey = regexp.MustCompile(`^(telemetry|otel|process|thread|code|net|network)\.`)
	// evaluationKey matches the attributes with which the semantic conventions describe a flag evaluation.
	evaluationKey = regexp.MustCompile(`^feature_flag\.(key|variant|version|provider_name|(provider|result|context|set|evaluation|error)\..*)$`)
)

// AttributeReader selects the attributes that may define a cohort. It omits outcomes, credentials and
// masked values. It is not safe for concurrent use.
type AttributeReader struct {
	isEligible map[string]bool // by key
}

// NewAttributeReader returns an AttributeReader for the traces of one sample.
func NewAttributeReader() *AttributeReader {
	return &AttributeReader{isEligible: map[string]bool{}}
}

// AddTo sets the attributes of the spans of out, which is the result of Convert for tv.
func (r *AttributeReader) AddTo(out *evidencev1.Trace, tv *model.TraceView) {
	remaining := maxAttributes
	for position, i := range breadthFirst(tv.Tree) {
		if remaining == 0 {
			return
		}

		attributes := r.read(tv, i)
		attributes = attributes[:min(len(attributes), remaining)]
		out.Spans[position].Attributes = attributes
		remaining -= len(attributes)
	}
}

// read returns the attributes of span i.
func (r *AttributeReader) read(tv *model.TraceView, i int32) (out []*evidencev1.Attribute) {
	request, span := tv.Span(i)
	if tv.Tree.LocalRoot(i) {
		out = r.appendEligible(out, request.ResourceAttrs(span.Resource))
		for _, a := range out {
			a.Resource = true
		}
	}

	// The attributes of an outgoing call describe the call, which can depend on the outcome of its request.
	kind := tv.Tree.Spans[i].Kind
	isOutgoing := kind == tree.Client || kind == tree.Producer

	out = appendFlag(out, request.SpanAttrs(span))
	if !isOutgoing {
		out = r.appendEligible(out, request.SpanAttrs(span))
	}

	for e := range request.Events(span) {
		out = appendFlag(out, request.EventOrLinkAttrs(e))
		if !isOutgoing && string(request.BytesOf(e.Name)) != "exception" {
			out = r.appendEligible(out, request.EventOrLinkAttrs(e))
		}
	}
	return out
}

func (r *AttributeReader) appendEligible(out []*evidencev1.Attribute, all iter.Seq2[[]byte, otlp.Value]) []*evidencev1.Attribute {
	for key, value := range all {
		isEligible, isKnown := r.isEligible[string(key)]
		if !isKnown {
			isEligible = isEligibleKey(key)
			if len(r.isEligible) < maxKeys {
				r.isEligible[string(key)] = isEligible
			}
		}

		if isEligible {
			out = appendAttribute(out, string(key), categoryText(value))
		}
	}
	return out
}

func isEligibleKey(key []byte) bool {
	if strings.HasPrefix(string(key), evidence.FlagPrefix) {
		return !evaluationKey.Match(key)
	}

	switch attribute, _ := semconv.Lookup(key); attribute {
	case semconv.ServiceName, semconv.ClientPort, semconv.URLFull, semconv.URLQuery, semconv.DBQueryText:
		return false
	}
	return !outcomeKey.Match(key) && !runtimeKey.Match(key) && !redact.IsCredentialName(string(key))
}

// appendFlag appends the flag evaluation that the attributes describe, if any. It omits a failed
// evaluation, whose default variant results from a fault.
func appendFlag(out []*evidencev1.Attribute, all iter.Seq2[[]byte, otlp.Value]) []*evidencev1.Attribute {
	var name, variant, result string
	for key, value := range all {
		switch attribute, _ := semconv.Lookup(key); attribute {
		case semconv.FlagKey:
			name = categoryText(value)
		case semconv.FlagVariant:
			variant = categoryText(value)
		case semconv.FlagValue:
			result = categoryText(value)
		case semconv.FlagReason:
			if strings.EqualFold(value.Text(), "error") {
				return out
			}
		}
	}

	if name == "" {
		return out
	}
	return appendAttribute(out, evidence.FlagPrefix+name, cmp.Or(variant, result))
}

// appendAttribute appends an attribute unless it is empty, too long or masked, or has the query of a URL.
func appendAttribute(out []*evidencev1.Attribute, key, value string) []*evidencev1.Attribute {
	for _, text := range []string{key, value} {
		isValid := text != "" && len(text) <= maxAttributeBytes && utf8.ValidString(text)
		if !isValid || strings.Contains(text, pipelineMask) || strings.Contains(text, "?") {
			return out
		}
	}
	return append(out, &evidencev1.Attribute{Key: key, Value: value})
}

// categoryText returns the text of a string, an integer or a boolean, and "" for other values. An array
// with one element, such as an HTTP header, has the text of that element.
func categoryText(v otlp.Value) string {
	if v.Kind() == otlp.ValueArray {
		count := 0
		for element := range v.Elements {
			v = element
			count++
		}

		if count != 1 {
			return ""
		}
	}

	switch v.Kind() {
	case otlp.ValueString, otlp.ValueInt, otlp.ValueBool:
		return v.Text()
	default:
		return ""
	}
}
