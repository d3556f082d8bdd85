package logstore

import (
	"fmt"
	"strings"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/body"
)

// Values of LogRecord.quality_flags. Ingestion adds others through otlp.QualityKey.
const (
	implausibleTime     = "implausible_time"
	implausibleObserved = "implausible_observed_time"
	severityOutOfRange  = "severity_out_of_range"
)

// Timestamp returns the time at which a record is indexed, in Unix nanoseconds.
func Timestamp(r *otlp.LogRecord, received time.Time) int64 {
	return Times{Event: r.Time, Observed: r.Observed}.Resolve(received).At.UnixNano()
}

// APIRecord returns r in API form, without its ID, tenant, template, resource and scope.
func APIRecord(v *otlp.Logs, r *otlp.LogRecord, resource *entity.Resolved, received time.Time) (*logsv1.LogRecord, error) {
	var raw otlplogsv1.LogRecord
	if err := proto.Unmarshal(v.BytesOf(r.Raw), &raw); err != nil {
		return nil, fmt.Errorf("decode stored log record: %w", err)
	}

	log := toAPIRecord(&raw, received)
	log.Service, log.ServiceId = resource.Service.Name, resource.ServiceID
	log.Instance, log.Host = resource.Instance, resource.Host
	log.ScopeName = v.ScopeName(r.Scope)
	return log, nil
}

// SetResourceAndScope sets the resource and scope of log to those of r.
func SetResourceAndScope(log *logsv1.LogRecord, v *otlp.Logs, r *otlp.LogRecord) error {
	log.Resource, log.Scope = new(resourcev1.Resource), new(commonv1.InstrumentationScope)
	if err := proto.Unmarshal(v.BytesOf(v.Resources[r.Resource].Self), log.GetResource()); err != nil {
		return fmt.Errorf("decode resource of stored log record: %w", err)
	}
	if err := proto.Unmarshal(v.BytesOf(v.Scopes[r.Scope].Self), log.GetScope()); err != nil {
		return fmt.Errorf("decode scope of stored log record: %w", err)
	}
	return nil
}

// toAPIRecord converts the fields that do not depend on the resource and scope.
func toAPIRecord(r *otlplogsv1.LogRecord, received time.Time) *logsv1.LogRecord {
	resolved := Times{Event: r.GetTimeUnixNano(), Observed: r.GetObservedTimeUnixNano()}.Resolve(received)
	mined := body.Mine(r.GetBody(), r.GetEventName())
	observed := r.GetObservedTimeUnixNano()
	if observed == 0 {
		observed = uint64(received.UnixNano())
	}

	log := &logsv1.LogRecord{
		Time:                   timestamppb.New(resolved.At),
		SeverityNumber:         SeverityNumber(r),
		SeverityText:           r.GetSeverityText(),
		Attributes:             r.GetAttributes(),
		EventName:              r.GetEventName(),
		TimeUnixNano:           r.GetTimeUnixNano(),
		ObservedTimeUnixNano:   observed,
		QualityFlags:           qualityFlags(r, resolved),
		Mining:                 mining[mined.Source],
		MinedField:             mined.Field,
		DroppedAttributesCount: r.GetDroppedAttributesCount(),
		Flags:                  r.GetFlags(),
		Body:                   body.Text(r.GetBody()),
	}

	if _, plain := r.GetBody().GetValue().(*commonv1.AnyValue_StringValue); !plain && r.GetBody().GetValue() != nil {
		log.BodyValue = r.GetBody()
	}
	if t := r.GetTraceId(); len(t) == len(id.Trace{}) && !id.Trace(t).IsZero() {
		log.TraceId = id.Trace(t).String()
	}
	if s := r.GetSpanId(); len(s) == len(id.Span{}) && !id.Span(s).IsZero() {
		log.SpanId = id.Span(s).String()
	}
	return log
}

var mining = [...]logsv1.Mining{
	body.None:      logsv1.Mining_MINING_NONE,
	body.String:    logsv1.Mining_MINING_TEXT,
	body.Field:     logsv1.Mining_MINING_FIELD,
	body.Structure: logsv1.Mining_MINING_STRUCTURE,
	body.Value:     logsv1.Mining_MINING_VALUE,
	body.EventName: logsv1.Mining_MINING_EVENT_NAME,
}

func qualityFlags(r *otlplogsv1.LogRecord, resolved ResolvedTime) (flags []string) {
	if resolved.BadEvent {
		flags = append(flags, implausibleTime)
	}
	if resolved.BadObserved {
		flags = append(flags, implausibleObserved)
	}
	if !ValidSeverity(int32(r.GetSeverityNumber())) {
		flags = append(flags, severityOutOfRange)
	}

	for _, a := range r.GetAttributes() {
		if a.GetKey() == otlp.QualityKey && a.GetValue().GetStringValue() != "" {
			flags = append(flags, strings.Split(a.GetValue().GetStringValue(), ",")...)
		}
	}
	return flags
}

// RecordBytes estimates the memory of a decoded record.
func RecordBytes(log *logsv1.LogRecord) int64 {
	const recordBytes, attributeBytes = 512, 192
	return int64(recordBytes + len(log.GetAttributes())*attributeBytes + proto.Size(log))
}
