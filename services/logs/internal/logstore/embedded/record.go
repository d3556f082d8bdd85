package embedded

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/body"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/timestamp"
)

// Values of LogRecord.quality_flags. Ingestion adds others through otlp.QualityKey.
const (
	implausibleTime     = "implausible_time"
	implausibleObserved = "implausible_observed_time"
	severityOutOfRange  = "severity_out_of_range"
)

// record returns record i in API form, without its resource and scope.
func (o *chunkView) record(i int) (*logsv1.LogRecord, error) {
	r := &o.logs.Records[i]
	var raw otlplogsv1.LogRecord
	if err := proto.Unmarshal(o.logs.BytesOf(r.Raw), &raw); err != nil {
		return nil, fmt.Errorf("decode stored log record: %w", err)
	}
	log := toAPIRecord(&raw, o.received[i])
	log.Id = o.position(i).ID.String()
	log.Tenant = o.store.tenant
	resource := o.resource(r.Resource)
	log.Service, log.ServiceId = resource.Service.Name, resource.ServiceID
	log.Instance, log.Host = resource.Instance, resource.Host
	log.ScopeName = o.logs.ScopeName(r.Scope)
	log.TemplateId = o.templates[i].String()
	return log, nil
}

// fullRecord returns record i with its resource and scope.
func (o *chunkView) fullRecord(i int) (*logsv1.LogRecord, error) {
	log, err := o.record(i)
	if err != nil {
		return nil, err
	}
	r := &o.logs.Records[i]
	log.Resource, log.Scope = new(resourcev1.Resource), new(commonv1.InstrumentationScope)
	if err := proto.Unmarshal(o.logs.BytesOf(o.logs.Resources[r.Resource].Self), log.GetResource()); err != nil {
		return nil, fmt.Errorf("decode resource of stored log record: %w", err)
	}
	if err := proto.Unmarshal(o.logs.BytesOf(o.logs.Scopes[r.Scope].Self), log.GetScope()); err != nil {
		return nil, fmt.Errorf("decode scope of stored log record: %w", err)
	}
	return log, nil
}

// toAPIRecord converts the fields that do not depend on the enclosing chunk.
func toAPIRecord(r *otlplogsv1.LogRecord, received time.Time) *logsv1.LogRecord {
	resolved := timestamp.Times{Event: r.GetTimeUnixNano(), Observed: r.GetObservedTimeUnixNano()}.Resolve(received)
	mined := body.Mine(r.GetBody(), r.GetEventName())
	log := &logsv1.LogRecord{
		Time:                   timestamppb.New(resolved.At),
		SeverityNumber:         logstore.SeverityNumber(r),
		SeverityText:           r.GetSeverityText(),
		Attributes:             r.GetAttributes(),
		EventName:              r.GetEventName(),
		TimeUnixNano:           r.GetTimeUnixNano(),
		ObservedTimeUnixNano:   cmp.Or(r.GetObservedTimeUnixNano(), uint64(received.UnixNano())),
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

func qualityFlags(r *otlplogsv1.LogRecord, resolved timestamp.Resolved) (flags []string) {
	if resolved.BadEvent {
		flags = append(flags, implausibleTime)
	}
	if resolved.BadObserved {
		flags = append(flags, implausibleObserved)
	}
	if !logstore.ValidSeverity(int32(r.GetSeverityNumber())) {
		flags = append(flags, severityOutOfRange)
	}
	for _, a := range r.GetAttributes() {
		if a.GetKey() == otlp.QualityKey && a.GetValue().GetStringValue() != "" {
			flags = append(flags, strings.Split(a.GetValue().GetStringValue(), ",")...)
		}
	}
	return flags
}
