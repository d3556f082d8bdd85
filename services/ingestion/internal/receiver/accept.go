package receiver

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	logscollectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	metricscollectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// sampleBytes limits the sample kept of a rejected item.
const sampleBytes = 4096

// exportResult is the response to a request that was accepted fully or in part.
type exportResult struct {
	rejected int
	message  string
}

// accept validates a request and appends its valid items to the WAL.
func (req *exportRequest) accept(ctx context.Context, signal otlp.Signal, b *buffer.Buffer, marks []otlp.ItemError, f format) (exportResult, *rejection) {
	rcv, st := req.rcv, req.target
	if rcv.draining.Load() {
		return exportResult{}, req.rejectUnparsed(rejectf(draining, "server is shutting down"))
	}

	r, _ := rcv.requests.Get().(*otlp.Request)
	if r == nil {
		r = new(otlp.Request)
	}
	defer func() {
		r.Bytes = nil // owned by the buffer pool
		rcv.requests.Put(r)
	}()

	r.ReceiveTime = rcv.deps.Now()
	if err := r.Scan(signal, b.Bytes, marks); err != nil {
		return exportResult{}, req.rejectUnparsed(parseRejection(err))
	}
	if rej := req.store(ctx, r, b); rej != nil {
		req.recordSender(r, rej.reason)
		return exportResult{}, rej
	}
	req.recordSender(r, "")
	if f != otlpProtobuf {
		b = nil // transcoded
	}
	rcv.deps.OnAccept(req.tenant, r, b)
	if r.Rejected > 0 {
		for _, invalid := range r.Rejections() {
			st.counts.addRejected(req.tenant, invalid.Violation.String(), invalid.Items)
			req.ticket.Reject(reasonOf(invalid.Violation.String()), invalid.Items)
		}
	}
	return exportResult{rejected: r.Rejected, message: r.Message(f == otlpJSON)}, nil
}

// store charges the tenant's rate limits and appends the valid items to the WAL.
func (req *exportRequest) store(ctx context.Context, r *otlp.Request, b *buffer.Buffer) *rejection {
	items := r.Items - r.Rejected
	if items == 0 {
		return nil
	}

	now := req.rcv.deps.Now()
	if rej := admissionRejection(req.ticket.Charge(now, items, len(b.Bytes))); rej != nil {
		return req.reject(rej, items)
	}

	kept := r.Sanitized()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := req.target.queue.Append(ctx, now, req.tenant, items, b, kept); err != nil {
		return req.reject(walRejection(err), items)
	}
	req.ticket.Accept(items, len(kept))
	return nil
}

// recordSender updates the sender statistics and reports the faults they reveal. reason is empty
// unless the entire request was rejected.
func (req *exportRequest) recordSender(r *otlp.Request, reason string) {
	now := req.rcv.deps.Now()
	b := senderstats.Batch{Tenant: req.tenant, Address: req.address, Credential: req.credential, Request: r, Rejected: reason}
	if r.Rejected > 0 {
		b.Item = func(f otlp.Rejection) string {
			return string(otlp.AppendItemJSON(nil, r.MessageTypeAt(f.Item), r.Bytes[f.Item.Off:f.Item.Off+f.Item.Len], sampleBytes))
		}
	}

	for _, f := range req.rcv.deps.Senders.Record(now, b) {
		req.rcv.deps.Faults.Report(now, f)
	}
}

func (r exportResult) json(signal otlp.Signal) []byte {
	if r.rejected == 0 && r.message == "" {
		return []byte("{}")
	}

	message, _ := json.Marshal(r.message) // cannot fail for a string
	name := [...]string{"rejectedSpans", "rejectedLogRecords", "rejectedDataPoints"}[signal]
	return fmt.Appendf(nil, `{"partialSuccess":{%q:"%d","errorMessage":%s}}`, name, r.rejected, message)
}

// proto returns the OTLP export response for a signal.
func (r exportResult) proto(signal otlp.Signal) proto.Message {
	rejected, message := int64(r.rejected), strings.ToValidUTF8(r.message, "")
	switch {
	case r == exportResult{}:
		return &emptypb.Empty{} // full success is an empty message for every signal
	case signal == otlp.SignalLogs:
		return &logscollectorv1.ExportLogsServiceResponse{
			PartialSuccess: &logscollectorv1.ExportLogsPartialSuccess{RejectedLogRecords: rejected, ErrorMessage: message},
		}
	case signal == otlp.SignalMetrics:
		return &metricscollectorv1.ExportMetricsServiceResponse{
			PartialSuccess: &metricscollectorv1.ExportMetricsPartialSuccess{RejectedDataPoints: rejected, ErrorMessage: message},
		}
	}
	return &collectorv1.ExportTraceServiceResponse{
		PartialSuccess: &collectorv1.ExportTracePartialSuccess{RejectedSpans: rejected, ErrorMessage: message},
	}
}
