package senderstats

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// Unparsed describes a request that was rejected before its items were parsed.
type Unparsed struct {
	// Signal is unspecified for an unknown path or method.
	Signal handoffv1.Signal
	Tenant string
	// Agent is the User-Agent header. See Batch for Address and Credential.
	Address, Credential, Agent string
	// Reason is the rejection reason, Path the invalid field if any, and Text the error message.
	Reason, Path, Text string
}

const noAgent = "no user agent"

// RecordUnparsed records a rejected request. Its sender goes into a separate table, so that invalid
// traffic cannot evict known services.
func (t *Tracker) RecordUnparsed(now time.Time, u Unparsed) {
	agent := cmp.Or(u.Agent, noAgent)
	agent = truncate.Valid(agent, maxName)

	t.mu.Lock()
	defer t.mu.Unlock()

	t.key = append(t.key[:0], byte(u.Signal))
	for _, text := range []string{u.Tenant, u.Address, u.Credential, agent} {
		t.key = appendText(t.key, text)
	}

	r := t.unidentified.find(now, t.key)
	if r == nil {
		r = t.unidentified.put(&row{
			key: string(t.key), signal: u.Signal, first: now, last: now, service: entity.UnknownService, sdk: agent,
			tenant: truncate.Valid(u.Tenant, maxName), address: truncate.Valid(u.Address, maxName), credential: truncate.Valid(u.Credential, maxName),
		})
	}
	t.batches++
	r.countBatch(t.batches)
	r.countRejected(u.Reason, 1)
	r.sample = &ingestionv1.RejectedItem{
		Time: timestamppb.New(now), Reason: u.Reason, Path: truncate.Valid(u.Path, maxText), Text: truncate.Valid(u.Text, maxText),
	}
}

// recentRows merges both tables, most recent first. mu must be held.
func (t *Tracker) recentRows() []*row {
	all := append(t.services.rows(), t.unidentified.rows()...)
	slices.SortStableFunc(all, func(a, b *row) int { return cmp.Compare(b.batch, a.batch) })
	return all
}
