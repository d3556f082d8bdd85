package ingest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/logs/internal/body"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// job is a decoded batch queued for the writer.
type job struct {
	tenant, sender string
	position       uint64
	batch          logstore.Batch
	lines          []line // one per record
	undecodable    uint64 // number of records if the payload is invalid
	digest         uint64 // hash of the payload, or 0 if an equal payload is not necessarily a retry
	progress       *progress.Batch
	done           func()
}

// line is the input to template mining and counting for one record.
type line struct {
	drain.Line
	fingerprint fingerprint
	resource    *entity.Resolved
	signal      entity.Signal // entity.Logs or entity.Kubernetes
	trace       id.Trace
	reason      []byte // see reasonOf
	untimed     bool   // the record has no timestamps, so Time is the receive time
	unusable    string // ledger reason if Time cannot be used for counting
}

func (in *Ingester) newJob(ctx context.Context, b handoff.Batch) job {
	j := job{tenant: b.Tenant, sender: b.Sender, position: b.Position, done: b.Done}
	if j.tenant == "" {
		j.tenant = tenant.Default
	}

	records, lines, err := decode(b.Payload, b.ReceiveTime, &in.entities)
	if err != nil {
		j.undecodable = uint64(b.Items)
		in.metrics.undecodable.Add(ctx, 1)
		in.deps.Log.Error("log batch dropped", "sender", b.Sender, "position", b.Position, "error", err)
	}

	j.batch = logstore.Batch{Sender: b.Sender, Position: b.Position, Received: b.ReceiveTime, Logs: records}
	j.lines = lines

	timed := hasTimestamps(lines)
	setFingerprints(records, lines)
	if timed && isDistinctive(lines) {
		j.digest = xxhash.Sum64(b.Payload)
	}

	j.progress = progress.NewBatch(j.tenant, b.ReceiveTime)
	var sender *progress.Sender
	for i := range lines {
		l := &lines[i]
		if i == 0 || l.resource != lines[i-1].resource {
			sender = j.progress.Sender(l.resource.ServiceID, l.resource.Instance)
		}
		// The receive time says nothing about the progress of a sender that has its own timestamps.
		if l.unusable == "" && (!l.untimed || !timed) {
			sender.Observe(uint64(l.Time.UnixNano()))
		}
	}
	return j
}

// hasTimestamps reports whether any line has a timestamp of its own.
func hasTimestamps(lines []line) bool {
	for i := range lines {
		if !lines[i].untimed {
			return true
		}
	}
	return false
}

// decode parses an OTLP export request and returns a view of it and one line per record. The view
// aliases payload, unless the request has to be sanitized (for example, for invalid UTF-8).
func decode(payload []byte, received time.Time, entities *entity.Cache) (*otlp.Logs, []line, error) {
	v := new(otlp.Logs)
	err := v.Scan(payload, otlp.LevelAll)
	if err == nil && hasViolation(v) {
		var r otlp.Request
		if err = r.Scan(otlp.SignalLogs, payload, nil); err == nil {
			err = v.Scan(slices.Clone(r.Sanitized()), otlp.LevelFraming)
		}
	}
	if err != nil {
		return new(otlp.Logs), nil, fmt.Errorf("decode %d bytes of logs: %w", len(payload), err)
	}

	resources := make([]*entity.Resolved, len(v.Resources))
	for i := range resources {
		resources[i] = entities.Resolve(&v.Groups, int32(i))
	}

	lines := make([]line, len(v.Records))
	for i := range v.Records {
		r := &v.Records[i]
		lines[i] = newLine(v, r, resources[r.Resource], received)
	}
	groupFrames(lines)
	return v, lines, nil
}

// hasViolation reports whether any record has to be sanitized.
func hasViolation(v *otlp.Logs) bool {
	for i := range v.Records {
		if v.Records[i].Violation != 0 {
			return true
		}
	}
	return false
}

// groupFrames gives all stack frames that arrive as separate records one template without a severity,
// so that only the line with the message counts as an error. The stored records are unchanged.
func groupFrames(lines []line) {
	var previous string
	for i := range lines {
		l, text := &lines[i], lines[i].Text
		// Some agents mark every line of standard error as an error.
		if (l.Severity == 0 || l.Severity >= int32(otlplogsv1.SeverityNumber_SEVERITY_NUMBER_ERROR)) && body.IsFrame(text, previous) {
			l.Text, l.Severity = body.StackFrame, 0
		}

		previous = text
	}
}

func newLine(v *otlp.Logs, r *otlp.LogRecord, resource *entity.Resolved, received time.Time) line {
	t := logstore.Times{Event: r.Time, Observed: r.Observed}.Resolve(received)
	l := line{Line: drain.Line{Text: miningText(v, r), Time: t.At, Severity: logstore.SeverityRank(v, r)}, resource: resource}
	l.signal = signalOf(v, r, resource)
	l.trace = r.Trace
	l.reason = reasonOf(v, r)

	hasValidEvent := r.Time != 0 && !t.BadEvent
	hasValidObserved := r.Observed != 0 && !t.BadObserved
	switch {
	case r.Time == 0 && r.Observed == 0:
		l.untimed = true
	case !hasValidEvent && !hasValidObserved:
		l.unusable = reasonInvalidTimestamp
	case t.At.Sub(received) > eventtime.MaxSkew:
		l.unusable = reasonFutureTimestamp
	}
	return l
}

// signalOf recognizes the records of the watcher, and of the k8sevents and k8sobjects receivers of the Collector.
func signalOf(v *otlp.Logs, r *otlp.LogRecord, resource *entity.Resolved) entity.Signal {
	if !resource.IsUnnamed() && resource.Service.Name != kube.WatcherService {
		return entity.Logs
	}

	for key := range v.RecordAttrs(r) {
		switch string(key) {
		case kube.TypeKey, "k8s.event.reason", "k8s.resource.name":
			return entity.Kubernetes
		}
	}
	return entity.Logs
}

// miningText returns the text from which the record's template is mined.
func miningText(v *otlp.Logs, r *otlp.LogRecord) string {
	return body.WithException(bodyText(v, r), func(key string) string {
		if value, ok := v.RecordAttr(r, key); ok {
			text, _ := value.StringBytes()
			return string(text)
		}
		return ""
	})
}

func bodyText(v *otlp.Logs, r *otlp.LogRecord) string {
	if text, ok := v.Body(r).StringBytes(); ok && len(text) > 0 {
		return string(text)
	}
	var b commonv1.AnyValue
	if err := proto.Unmarshal(v.BytesOf(r.Body), &b); err != nil { // exceeds protobuf's recursion limit
		return ""
	}
	return body.Mine(&b, v.Text(r.EventName)).Text
}
