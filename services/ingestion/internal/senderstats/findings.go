package senderstats

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/sequence"
)

// rejection describes the items rejected for one reason, with an optional sample.
type rejection struct {
	reason, path, text, item string
	items                    int
}

// maxExplained limits the sources per request that get detailed rejections. Each requires a pass
// over the request, and the client controls their number.
const maxExplained = 4

// explain returns rejections by source index. Beyond maxExplained, a source's items are counted
// under its first reason, without a sample.
func explain(b *Batch) map[int][]rejection {
	if b.Request.Rejected == 0 {
		return nil
	}

	all := map[int][]rejection{}
	for i, s := range b.Request.Sources() {
		switch {
		case s.Rejected == 0:
		case len(all) < maxExplained:
			for _, f := range b.Request.SourceRejections(i) {
				all[i] = append(all[i], b.describe(f))
			}
		default:
			all[i] = []rejection{{reason: s.Violation.String(), items: s.Rejected}}
		}
	}
	return all
}

func (b *Batch) describe(f otlp.Rejection) rejection {
	r := rejection{reason: f.Violation.String(), path: truncate.Valid(f.Path, maxText), text: truncate.Valid(f.Text, maxText), items: f.Items}
	if b.Item != nil {
		r.item = truncate.Valid(b.Item(f), maxItem)
	}
	return r
}

// recordRejection counts f and keeps its sample, if any.
func (r *row) recordRejection(now time.Time, f rejection) fault.Finding {
	r.countRejected(f.reason, f.items)
	if f.path == "" {
		return r.finding(fault.Validation, uint64(f.items), fmt.Sprintf("%d invalid items (reason: %s)", f.items, f.reason))
	}

	r.sample = &ingestionv1.RejectedItem{Time: timestamppb.New(now), Reason: f.reason, Path: f.path, Text: f.text, Item: f.item}
	return r.finding(fault.Validation, uint64(f.items), f.path+": "+f.text)
}

// findings converts sequence findings to faults and appends them to found.
func (r *row) findings(found []fault.Finding, k streamKey, f sequence.Findings) []fault.Finding {
	add := func(kind string, items uint64, format string, args ...any) {
		text := fmt.Sprintf("stream %q: ", string(k.stream[:])) + fmt.Sprintf(format, args...)
		found = append(found, r.finding(kind, items, text))
	}
	if f.Gap > 0 {
		add(fault.Gap, f.Gap, "%d spans are missing", f.Gap)
	}
	if f.Resyncs > 0 {
		add(fault.Gap, 0, "sequence numbers jumped; the number of missing spans is unknown")
	}
	if f.Duplicate > 0 {
		add(fault.Duplicate, f.Duplicate, "%d duplicate spans", f.Duplicate)
	}
	if f.Reordered > 0 {
		add(fault.Reordering, f.Received, "a batch with %d new spans arrived out of order", f.Received)
	}
	return found
}

// finding returns a fault of r. The subject omits the address so that replicas share one entry.
func (r *row) finding(kind string, items uint64, text string) fault.Finding {
	class := ingestionv1.FaultClass_FAULT_CLASS_OMISSION
	switch kind {
	case fault.Validation:
		class = ingestionv1.FaultClass_FAULT_CLASS_RESPONSE
	case fault.Clock:
		class = ingestionv1.FaultClass_FAULT_CLASS_TIMING
	}
	return fault.Finding{
		Class: class, Kind: kind, Subject: r.tenant + "/" + r.service, Signal: r.signal, Items: items,
		Tenant: r.tenant, Text: text + ", from " + r.address,
	}
}
