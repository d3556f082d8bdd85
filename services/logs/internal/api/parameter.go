package api

import (
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/pkg/logmining/drain"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/body"
)

// parameterSet sets the parameters of each record whose message matches its template text.
func parameterSet(records ...*logsv1.LogRecord) {
	for _, r := range records {
		r.Parameters = drain.Parameters(r.GetTemplate(), message(r))
	}
}

// message returns the text from which the template of r was mined.
func message(r *logsv1.LogRecord) string {
	value := r.GetBodyValue()
	if value == nil {
		value = &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: r.GetBody()}}
	}
	return body.WithException(body.Mine(value, r.GetEventName()).Text, func(key string) string {
		for _, a := range r.GetAttributes() {
			if a.GetKey() == key {
				return a.GetValue().GetStringValue()
			}
		}
		return ""
	})
}
