package evidenceapi

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	maxEvents, maxEventTextBytes = 2000, 512
	severityWarn                 = 13
)

// eventAttributes returns the indexed attributes that mark the records of the two receivers.
func eventAttributes() []logstore.Attribute {
	all := []logstore.Attribute{{Key: "k8s.resource.name", Value: "events"}}
	for _, kind := range []string{"Pod", "Node", "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "CronJob", "HorizontalPodAutoscaler", "ScaledObject"} {
		all = append(all, logstore.Attribute{Key: "k8s.object.kind", Value: kind})
	}
	return all
}

func (srv *server) ListKubernetesEvents(ctx context.Context, in *evidencev1.ListKubernetesEventsRequest) (*evidencev1.ListKubernetesEventsResponse, error) {
	store, err := srv.records(ctx, tenant.FromContext(ctx))
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}

	out := &evidencev1.ListKubernetesEventsResponse{}
	if store == nil {
		return out, nil
	}

	add := func(r logstore.ScannedRecord) {
		if len(out.GetEvents()) == maxEvents {
			out.Truncated = true
		} else if e := parseEvent(r); e.GetName() != "" && e.GetReason() != "" {
			out.Events = append(out.Events, e)
		}
	}
	q := rangeQuery(in.GetRange())
	for _, attribute := range eventAttributes() {
		q.Attributes = []logstore.Attribute{attribute}
		complete, err := store.Scan(ctx, q, add)
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}

		out.Truncated = out.GetTruncated() || !complete
	}

	for _, reportType := range []string{kube.EditType, kube.ProblemType} {
		q.Attributes = []logstore.Attribute{{Key: kube.TypeKey, Value: reportType}}
		complete, err := store.Scan(ctx, q, func(r logstore.ScannedRecord) { addReport(out, reportType, r) })
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}

		out.Truncated = out.GetTruncated() || !complete
	}
	return out, nil
}

// addReport adds the report of the watcher in a record to a response.
func addReport(out *evidencev1.ListKubernetesEventsResponse, reportType string, r logstore.ScannedRecord) {
	value, _ := r.Logs.RecordAttr(r.Record, kube.DataKey)
	data, _ := value.StringBytes()
	cluster, _ := r.Logs.ResourceAttr(r.Record.Resource, "k8s.cluster.name")

	var err error
	reports := &out.Edits
	if reportType == kube.EditType {
		_, err = kube.ParseEdit(data)
	} else {
		_, err = kube.ParseProblem(data)
		reports = &out.Problems
	}

	switch {
	case err != nil:
		out.InvalidReport = cmp.Or(out.GetInvalidReport(), fmt.Sprintf("%s: %v", kube.DataKey, err))
	case len(*reports) == maxEvents:
		out.Truncated = true
	default:
		*reports = append(*reports, &evidencev1.KubernetesReport{Data: bytes.Clone(data), Cluster: text(cluster)})
	}
}

// parseEvent converts a record. The k8sobjects receiver puts the event in the body, and the k8sevents
// receiver in attributes. It returns nil for a record that does not report an occurrence.
func parseEvent(r logstore.ScannedRecord) *evidencev1.KubernetesEvent {
	body, at := r.Logs.Body(r.Record), time.Unix(0, r.Time)
	if body.Kind() == otlp.ValueMap {
		return parseEventObject(body, at)
	}

	attr := func(key string) string {
		v, ok := r.Logs.RecordAttr(r.Record, key)
		if !ok {
			v, _ = r.Logs.ResourceAttr(r.Record.Resource, key)
		}
		return text(v)
	}
	count, _ := r.Logs.RecordAttr(r.Record, "k8s.event.count")
	return &evidencev1.KubernetesEvent{
		Count: integer(count), Time: at.UnixMilli(), Kind: attr("k8s.object.kind"), Namespace: attr("k8s.namespace.name"), Name: attr("k8s.object.name"),
		Reason: attr("k8s.event.reason"), Message: text(body), Warning: logstore.SeverityRank(r.Logs, r.Record) >= severityWarn,
	}
}

// parseEventObject converts an Event of the core or events.k8s.io API, or a watch notification of one.
func parseEventObject(event otlp.Value, at time.Time) *evidencev1.KubernetesEvent {
	if text(event, "type") == "DELETED" { // the event expired
		return nil
	}
	if object := event.Map().Get("object"); object.Kind() == otlp.ValueMap {
		event = object
	}

	// The record has the time of collection, and pull mode collects an event repeatedly.
	if t, err := time.Parse(time.RFC3339, lastOccurrence(event)); err == nil {
		at = t
	}

	// The two APIs have different names for the object and the message.
	object := func(key string) string {
		if value := text(event, "involvedObject", key); value != "" {
			return value
		}
		return text(event, "regarding", key)
	}
	message := text(event, "message")
	if message == "" {
		message = text(event, "note")
	}

	return &evidencev1.KubernetesEvent{
		Time: at.UnixMilli(), Kind: object("kind"), Namespace: object("namespace"), Name: object("name"), Reason: text(event, "reason"),
		Message: message, Warning: text(event, "type") == "Warning",
		Count: max(integer(event.Map().Get("count")), integer(event.Map().Get("deprecatedCount")), integer(event.Map().Get("series").Map().Get("count"))),
	}
}

// lastOccurrence returns the timestamp that best describes when an event last occurred, or "".
func lastOccurrence(event otlp.Value) string {
	paths := [][]string{
		{"series", "lastObservedTime"},
		{"lastTimestamp"},
		{"deprecatedLastTimestamp"},
		{"eventTime"},
		{"metadata", "creationTimestamp"},
	}
	for _, path := range paths {
		if timestamp := text(event, path...); timestamp != "" {
			return timestamp
		}
	}
	return ""
}

func integer(v otlp.Value) int64 {
	n, _ := v.Float()
	return int64(n)
}

// text returns the string at a path of map keys, or "".
func text(v otlp.Value, path ...string) string {
	for _, key := range path {
		v = v.Map().Get(key)
	}

	b, _ := v.StringBytes()
	return truncate.Valid(string(b), maxEventTextBytes)
}
