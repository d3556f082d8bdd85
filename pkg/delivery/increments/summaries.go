package increments

import (
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/summary"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// AppendSummaries flushes a into entries, which are numbered from lastSequence+1. It extends the last entry
// of each tenant while that has room, so that summaries usually cost no further request.
func AppendSummaries(entries []Entry, a *summary.Accumulator, lastSequence uint64) []Entry {
	last := map[string]int{}
	for i, e := range entries {
		last[e.Tenant] = i
	}

	for _, b := range a.Flush(lastSequence + 1) {
		i, ok := last[b.Tenant]
		if !ok || len(entries[i].Data)+len(b.Data) > maxEntryBytes {
			i = len(entries)
			last[b.Tenant] = i
			entries = append(entries, Entry{Sequence: lastSequence + uint64(i) + 1, Tenant: b.Tenant})
		}

		// Concatenated messages are merged. Encoding cannot fail for numbers and bytes.
		part := &anomalyv1.AddIncrementsRequest{Summaries: []*anomalyv1.SummaryBlock{{Partition: b.Partition, Window: b.Window, Data: b.Data}}}
		entries[i].Data, _ = proto.MarshalOptions{}.MarshalAppend(entries[i].Data, part)
	}

	return entries
}

// WithoutSummaries returns a result of Entry.Value without its summaries, which quote telemetry.
func WithoutSummaries(value []byte) ([]byte, error) {
	e, err := ParseEntry(0, value)
	if err != nil {
		return nil, err
	}

	var request anomalyv1.AddIncrementsRequest
	if proto.Unmarshal(e.Data, &request) != nil || len(request.GetSummaries()) == 0 {
		return value, nil //nolint:nilerr // the sender reports a corrupt entry
	}

	request.Summaries = nil
	e.Data, err = proto.Marshal(&request)

	return e.Value(), err
}
