package filter

import "github.com/triflow/triflow/pkg/otlp"

// Record is an encoded log record.
type Record struct {
	Logs   *otlp.Logs
	Record *otlp.LogRecord
	// Severity is the severity number, derived from the severity text if the record has no valid one.
	Severity int32
	// Service is the value of the LogService intrinsic.
	Service string
}

// Match reports whether the record satisfies e. A nil e matches.
func (r *Record) Match(e Expr) bool {
	return match(e, false, func(f Field, condition Expr, _ bool) bool {
		if f.Intrinsic != "" {
			v := r.intrinsic(f.Intrinsic)
			return v.satisfies(condition)
		}
		attribute, ok := r.attribute(f)
		v := attributeValue(attribute)
		return ok && v.satisfies(condition)
	})
}

func (r *Record) attribute(f Field) (v otlp.Value, ok bool) {
	if f.Scope == ScopeLog || f.Scope == Unscoped {
		v, ok = r.Logs.RecordAttr(r.Record, f.Key)
	}
	if !ok && (f.Scope == ScopeResource || f.Scope == Unscoped) {
		v, ok = r.Logs.ResourceAttr(r.Record.Resource, f.Key)
	}
	if !ok && (f.Scope == ScopeInstrumentation || f.Scope == Unscoped) {
		v, ok = r.Logs.ScopeAttr(r.Record.Scope, f.Key)
	}
	return v, ok
}

func (r *Record) intrinsic(i Intrinsic) fieldValue {
	switch i {
	case Body:
		return stringValue(textOf(r.Logs.Body(r.Record)))
	case SeverityText:
		return stringValue(r.Logs.BytesOf(r.Record.SeverityText))
	case SeverityNumber:
		return fieldValue{typ: TypeInt, int: int64(r.Severity)}
	case LogEventName:
		return stringValue(r.Logs.BytesOf(r.Record.EventName))
	case LogService:
		return stringValue([]byte(r.Service))
	case TraceID:
		return idValue(r.Record.Trace[:])
	case SpanID:
		return idValue(r.Record.Span[:])
	}
	return scopeIntrinsic(&r.Logs.Groups, r.Record.Scope, i)
}
