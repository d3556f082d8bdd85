package audit

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

type page = remediationv1.ListAuditEntriesResponse

// verify changes a log of three entries and verifies it.
func verify(change func(*page)) error {
	log := &page{FirstSequence: 1, LastSequence: 3}
	for i := range log.LastSequence {
		e := &remediationv1.AuditEntry{
			Sequence: i + 1, PreviousHash: log.LastHash, Time: &timestamppb.Timestamp{Nanos: 1},
			Tenant: "acme", RemediationId: "a", PlanHash: "b", Event: "approved", Actor: "ann", Detail: "restart",
		}
		e.Hash = Hash(e)
		log.Entries, log.LastHash = slices.Insert(log.Entries, 0, e), e.Hash
	}
	change(log)
	return Verify(log)
}

func TestVerify(t *testing.T) {
	require.NoError(t, Verify(new(page)))
	require.NoError(t, verify(func(*page) {}))
	require.NoError(t, verify(func(p *page) { p.FirstSequence, p.Entries = 2, p.Entries[:2] }), "retention")

	for i := range 3 {
		require.Error(t, verify(func(p *page) { p.Entries = slices.Delete(p.Entries, i, i+1) }))
		require.Error(t, verify(func(p *page) { e := p.Entries[i]; e.Actor = "bob"; e.Hash = Hash(e) }))
	}

	fields := new(remediationv1.AuditEntry).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Name() == "redacted" { // not stored
			continue
		}

		require.Error(t, verify(func(p *page) { p.Entries[1].ProtoReflect().Clear(fields.Get(i)) }), fields.Get(i).Name())
	}
}

func TestVerifyChecksLinksOfRedactedEntry(t *testing.T) {
	require.NoError(t, verify(func(p *page) { p.Entries[1].Detail, p.Entries[1].Redacted = "masked", true }))
	require.Error(t, verify(func(p *page) { p.Entries[1].Hash, p.Entries[1].Redacted = "other", true }))
	require.Error(t, verify(func(p *page) { p.Entries[1].PreviousHash, p.Entries[1].Redacted = "other", true }))
}
