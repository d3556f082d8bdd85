package sampling

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
)

func update(t *testing.T, c samplingv1.DocumentServiceClient, name, etag, content string) *samplingv1.Document {
	t.Helper()
	got, err := c.UpdateDocument(t.Context(), &samplingv1.UpdateDocumentRequest{Name: name, Etag: etag, Content: content})
	require.NoError(t, err)
	return got.GetDocument()
}

func TestDocumentDiffAndRollback(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	first := update(t, v.documents, "notes", "", "one\ntwo\n")
	second := update(t, v.documents, "notes", first.GetEtag(), "one\nthree\n")
	diff, err := v.documents.DiffDocument(t.Context(), &samplingv1.DiffDocumentRequest{Name: "notes"})
	require.NoError(t, err)
	require.Equal(t, "--- notes version 1\n+++ notes version 2\n@@ -1,2 +1,2 @@\n one\n-two\n+three\n", diff.GetDiff())

	_, err = v.documents.DeleteDocument(t.Context(), &samplingv1.DeleteDocumentRequest{Name: "notes", Etag: second.GetEtag()})
	require.NoError(t, err)
	_, err = v.documents.GetDocument(t.Context(), &samplingv1.GetDocumentRequest{Name: "notes"})
	require.Equal(t, codes.NotFound, status.Code(err))
	old, err := v.documents.GetDocument(t.Context(), &samplingv1.GetDocumentRequest{Name: "notes", Version: 1})
	require.NoError(t, err)
	require.True(t, proto.Equal(first, old.GetDocument()))

	versions, err := v.documents.ListDocumentVersions(t.Context(), &samplingv1.ListDocumentVersionsRequest{Name: "notes"})
	require.NoError(t, err)
	require.Len(t, versions.GetVersions(), 3)
	back, err := v.documents.RollbackDocument(t.Context(), &samplingv1.RollbackDocumentRequest{
		Name: "notes", Version: 1, Etag: versions.GetVersions()[0].GetEtag(), Author: "me",
	})
	require.NoError(t, err)
	require.Equal(t, "one\ntwo\n", back.GetDocument().GetContent())
	require.Equal(t, uint64(4), back.GetDocument().GetVersion())

	all, err := v.documents.ListDocuments(t.Context(), &samplingv1.ListDocumentsRequest{})
	require.NoError(t, err)
	require.Len(t, all.GetDocuments(), 2) // includes the policies document
}

func TestPolicyKeepsItsTextThroughAFollowerAndARollback(t *testing.T) {
	t.Parallel()

	const text = "# Errors are rare.\npolicies:\n  - {name: errors, status: {codes: [error]}}\n"

	c := newCluster(t)
	leader := c.leader(t)
	documents, follower := c.voters[leader].documents, c.voters[(leader+1)%len(c.voters)].documents

	var initial *samplingv1.GetDocumentResponse

	require.Eventually(t, func() bool {
		initial, _ = documents.GetDocument(t.Context(), &samplingv1.GetDocumentRequest{Name: "policies"})
		return initial != nil
	}, testTimeout, testTick)
	require.Contains(t, initial.GetDocument().GetSource(), "- name: everything")

	written := update(t, follower, "policies", initial.GetDocument().GetEtag(), text)
	require.Equal(t, text, written.GetSource())
	require.JSONEq(t, `{"policies": [{"name": "errors", "status": {"codes": ["STATUS_CODE_ERROR"]}}]}`, written.GetContent())

	dropAll := &samplingv1.UpdateDocumentRequest{Name: "policies", Etag: written.GetEtag(), Content: "policies: []"}
	_, err := documents.UpdateDocument(t.Context(), dropAll)
	require.ErrorContains(t, err, "drop every trace")

	dropAll.AllowDropAll = true
	empty, err := documents.UpdateDocument(t.Context(), dropAll)
	require.NoError(t, err)

	back, err := documents.RollbackDocument(t.Context(), &samplingv1.RollbackDocumentRequest{
		Name: "policies", Version: written.GetVersion(), Etag: empty.GetDocument().GetEtag(),
	})
	require.NoError(t, err)
	require.Equal(t, text, back.GetDocument().GetSource())

	_, err = documents.RollbackDocument(t.Context(), &samplingv1.RollbackDocumentRequest{
		Name: "policies", Version: empty.GetDocument().GetVersion(), Etag: back.GetDocument().GetEtag(),
	})
	require.ErrorContains(t, err, "drop every trace")
}

func TestPolicyVersionRecordsAuthorAndComment(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	old, err := v.client.GetPolicySet(t.Context(), &samplingv1.GetPolicySetRequest{})
	require.NoError(t, err)
	_, err = v.client.UpdatePolicySet(t.Context(), &samplingv1.UpdatePolicySetRequest{
		PolicySet: halfPolicySet(), Etag: old.GetPolicySet().GetEtag(), Author: "me", Comment: "half is enough",
	})
	require.NoError(t, err)
	_, err = v.client.UpdateShadow(t.Context(), &samplingv1.UpdateShadowRequest{PolicySet: fsm.DefaultPolicies(), Author: "you", Comment: "is it?"})
	require.NoError(t, err)

	for name, want := range map[string][2]string{"policies": {"me", "half is enough"}, "shadow": {"you", "is it?"}} {
		got, err := v.documents.GetDocument(t.Context(), &samplingv1.GetDocumentRequest{Name: name})
		require.NoError(t, err)
		require.Equal(t, want, [2]string{got.GetDocument().GetAuthor(), got.GetDocument().GetComment()})
	}

	_, err = v.client.UpdatePolicySet(t.Context(), &samplingv1.UpdatePolicySetRequest{
		PolicySet: halfPolicySet(), Etag: "x", Author: strings.Repeat("x", 257),
	})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestOnlyPolicyDocumentsAdvanceEpoch(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	get := func() *samplingv1.PolicySet {
		got, err := v.client.GetPolicySet(t.Context(), &samplingv1.GetPolicySetRequest{})
		require.NoError(t, err)
		return got.GetPolicySet()
	}
	require.Equal(t, uint64(1), get().GetEpoch())
	update(t, v.documents, "notes", "", "anything")
	require.Equal(t, uint64(1), get().GetEpoch())

	set := setPolicies(t, v.client, halfPolicySet())
	_, err := v.client.UpdateShadow(t.Context(), &samplingv1.UpdateShadowRequest{PolicySet: fsm.DefaultPolicies()})
	require.NoError(t, err)
	thresholds, err := v.node.Primary().Tenant(tenant.Default).PutDocument("thresholds", "", `{"thresholds": [{"policy": "half", "threshold": "8"}]}`)
	require.NoError(t, err)

	now := get()
	require.Equal(t, uint64(4), now.GetEpoch())
	require.Equal(t, set.GetEtag(), now.GetEtag(), "shadow and threshold updates must not change the etag")
	require.Equal(t, "everything", now.GetShadow().GetPolicies()[0].GetName())
	require.Equal(t, "8", now.GetThresholds()[0].GetThreshold())
	require.True(t, proto.Equal(thresholds, v.node.Primary().Tenant(tenant.Default).Document("thresholds")))

	for range 2 { // ending a shadow evaluation is idempotent
		_, err = v.client.UpdateShadow(t.Context(), &samplingv1.UpdateShadowRequest{})
		require.NoError(t, err)
	}
	require.Nil(t, get().GetShadow())
	require.Equal(t, uint64(5), get().GetEpoch())
	again, err := v.documents.GetDocument(t.Context(), &samplingv1.GetDocumentRequest{Name: "policies"})
	require.NoError(t, err)
	update(t, v.documents, "policies", again.GetDocument().GetEtag(), again.GetDocument().GetContent())
	require.Equal(t, uint64(6), get().GetEpoch())
	require.Equal(t, "half", get().GetPolicies()[1].GetName())
	_, err = v.documents.DeleteDocument(t.Context(), &samplingv1.DeleteDocumentRequest{Name: "policies", Etag: get().GetEtag()})
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
}

func TestUnknownPolicyFieldsAreIgnored(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	etag := v.node.Primary().Tenant(tenant.Default).Document("policies").GetEtag()
	d, err := v.node.Primary().Tenant(tenant.Default).PutDocument("policies", etag, `{"horizon": 3, "policies": [{"name": "moon", "phase": {}}, {"name": "all", "always": {}}]}`)
	require.NoError(t, err)
	got, err := v.client.Decide(t.Context(), facts(0, 1))
	require.NoError(t, err)
	require.Equal(t, "all", got.GetDecisions()[0].GetPolicy())

	_, err = v.node.Primary().Tenant(tenant.Default).PutDocument("policies", d.GetEtag(), "policies: none of ours")
	require.NoError(t, err)
	got, err = v.client.Decide(t.Context(), facts(1, 1))
	require.NoError(t, err)
	require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, got.GetDecisions()[0].GetVerdict())
}

func TestRejectsInvalidDocument(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	for _, c := range []struct{ name, content, want string }{
		{"a b", "", "name: invalid character ' ' at offset 1"},
		{"policies", "{", "content: "},
		{"policies", `{"polices": []}`, "content: "},
		{"shadow", "policies:\n- name: x\n", "content.policies[0]: line 2: "},
		{"thresholds", `{"thresholds": [{"threshold": "x"}]}`, "content.thresholds[0].threshold"},
		{"remote-sampling", `{"boosts": [{}]}`, "content: boosts[0].service is required"},
		{"boosts", "policies: [{name: a, always: {}}]", "content.policies[0]: must have service"},
		{"policies", "policies: [{name: boost/a, always: {}}]", "reserved for sampling boosts"},
		{"big", strings.Repeat("x", 1<<20+1), "content: must be 0 to 1048576 bytes, got 1048577"},
	} {
		_, err := v.documents.UpdateDocument(t.Context(), &samplingv1.UpdateDocumentRequest{Name: c.name, Content: c.content})
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, c.want)
	}
}

func TestWatchDocumentsOnFollower(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader(t)
	follower := c.voters[(leader+1)%len(c.voters)]
	one := update(t, c.voters[leader].documents, "agent.one", "", "1")
	require.Eventually(t, func() bool { return follower.node.Primary().Tenant(tenant.Default).Document("agent.one") != nil }, testTimeout, testTick)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()

	watch, err := follower.documents.WatchDocuments(ctx, &samplingv1.WatchDocumentsRequest{Prefix: "agent."})
	require.NoError(t, err)

	next := func() *samplingv1.Document {
		got, err := watch.Recv()
		require.NoError(t, err)
		return got.GetDocument()
	}
	require.True(t, proto.Equal(one, next()))
	update(t, follower.documents, "other", "", "outside the prefix")
	last := update(t, follower.documents, "agent.two", "", "0") // forwarded to the leader
	for n := range 20 {
		last = update(t, follower.documents, "agent.two", last.GetEtag(), fmt.Sprint(n))
	}

	for before := uint64(0); before < last.GetVersion(); {
		d := next()
		require.Equal(t, "agent.two", d.GetName())
		require.Greater(t, d.GetVersion(), before)
		before = d.GetVersion()
	}

	_, err = follower.documents.DeleteDocument(ctx, &samplingv1.DeleteDocumentRequest{Name: "agent.one", Etag: one.GetEtag()})
	require.NoError(t, err)

	gone := next()
	require.Equal(t, "agent.one", gone.GetName())
	require.True(t, gone.GetDeleted())
	follower.stop()

	_, err = watch.Recv()
	require.Error(t, err)
}

func TestLeaseSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader(t)
	other := c.voters[(leader+1)%len(c.voters)]
	acquire := func(v *voter, holder string, ttl time.Duration) (*samplingv1.Lease, error) {
		var got *samplingv1.AcquireLeaseResponse
		var err error
		require.Eventually(t, func() bool {
			got, err = v.leases.AcquireLease(t.Context(), &samplingv1.AcquireLeaseRequest{Name: "restart cart", Holder: holder, Ttl: durationpb.New(ttl)})
			return status.Code(err) != codes.Unavailable
		}, testTimeout, testTick)
		return got.GetLease(), err
	}
	first, err := acquire(other, "x", time.Hour)
	require.NoError(t, err)
	c.voters[leader].stop()
	c.voters[leader] = nil
	_, err = acquire(other, "y", time.Hour)
	require.Equal(t, codes.Aborted, status.Code(err))
	require.ErrorContains(t, err, "already held by x until")
	renewed, err := acquire(other, "x", time.Second)
	require.NoError(t, err)
	require.Equal(t, first.GetToken(), renewed.GetToken())
	require.Eventually(t, func() bool { // expires after one second on the leader's clock
		list, err := other.leases.ListLeases(t.Context(), &samplingv1.ListLeasesRequest{})
		require.NoError(t, err)
		return len(list.GetLeases()) == 0
	}, testTimeout, testTick)

	next, err := acquire(other, "y", time.Hour)
	require.NoError(t, err)
	require.Greater(t, next.GetToken(), first.GetToken())
	_, err = other.leases.ReleaseLease(t.Context(), &samplingv1.ReleaseLeaseRequest{Name: "restart cart", Holder: "y"})
	require.NoError(t, err)
	_, err = acquire(other, "x", time.Hour)
	require.NoError(t, err)
}

func TestPoliciesWithTheBoostOfAnUnmarkedDirectoryAreValid(t *testing.T) {
	const content = "policies: [{name: boost/a, service: cart, always: {}, expire_time: '2026-01-01T00:00:00Z'}, {name: all, always: {}}]"

	v := startSingle(t, t.TempDir(), nil)

	current, err := v.client.GetPolicySet(t.Context(), &samplingv1.GetPolicySetRequest{})
	require.NoError(t, err)
	require.Contains(t, update(t, v.documents, "policies", current.GetPolicySet().GetEtag(), content).GetContent(), "boost/a")
}

func TestBoostIsIndependentOfPolicyChanges(t *testing.T) {
	v, ctx := startSingle(t, t.TempDir(), nil), t.Context()
	get := func() *samplingv1.PolicySet {
		resp, err := v.client.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
		require.NoError(t, err)
		return resp.GetPolicySet()
	}
	put := func(set *samplingv1.PolicySet) {
		_, err := v.client.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{PolicySet: set, Etag: get().GetEtag()})
		require.NoError(t, err)
	}
	var traces int
	decidingPolicy := func() string {
		traces++
		req := facts(traces, 1)
		req.Traces[0].Services = []string{"cart"}
		resp, err := v.client.Decide(ctx, req)
		require.NoError(t, err)
		return resp.GetDecisions()[0].GetPolicy()
	}
	put(halfPolicySet())

	boosts := update(t, v.documents, "boosts", "", "policies: [{name: boost/a, service: cart, always: {}, ratio: 1, expire_time: '2999-01-01T00:00:00Z'}]")
	require.Equal(t, "boost/a", decidingPolicy())

	boosted := get()

	put(halfPolicySet())
	require.Equal(t, "boost/a", decidingPolicy())

	full := []string{"policies:"}
	for i := range 100 {
		full = append(full, fmt.Sprintf("- {name: p%d, always: {}, ratio: 0.1}", i))
	}
	update(t, v.documents, "policies", get().GetEtag(), strings.Join(full, "\n"))
	require.Equal(t, "boost/a", decidingPolicy(), "boosts do not count toward the limit")

	_, err := v.documents.RollbackDocument(ctx, &samplingv1.RollbackDocumentRequest{Name: "policies", Version: 2, Etag: get().GetEtag()})
	require.NoError(t, err)
	require.Equal(t, "boost/a", decidingPolicy())

	update(t, v.documents, "boosts", boosts.GetEtag(), "{}")
	put(boosted)
	require.Equal(t, "half", decidingPolicy(), "writing back a set that was read earlier does not restore the boost")
}

func TestReaderReceivesNoSecretsOrClusterDocuments(t *testing.T) {
	v := startSingle(t, t.TempDir(), nil)
	update(t, v.documents, "a-limits", "", "tenants: {acme: {}}")
	update(t, v.documents, "agent.a", "", "h: {api-key:hunter2}")
	ctx := auth.WithRedaction(tenant.DenyClusterAccess(t.Context()))

	list, err := v.documents.ListDocuments(ctx, &samplingv1.ListDocumentsRequest{Prefix: "a"})
	require.NoError(t, err)
	require.Len(t, list.GetDocuments(), 1)
	require.Equal(t, "agent.a", list.GetDocuments()[0].GetName())

	watch, err := v.documents.WatchDocuments(ctx, &samplingv1.WatchDocumentsRequest{Prefix: "a"})
	require.NoError(t, err)
	first, err := watch.Recv()
	require.NoError(t, err)
	require.Equal(t, "agent.a", first.GetDocument().GetName())
	require.Equal(t, document.Redacted+"\n", first.GetDocument().GetContent())

	_, err = v.documents.DiffDocument(ctx, &samplingv1.DiffDocumentRequest{Name: "agent.a"})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
}

func TestStoredCELPolicyLosesNothing(t *testing.T) {
	const old = `{"policies": [{"name": "old", "expression": {"cel": "trace.span_count > 100"}}]}`
	dir := t.TempDir()
	v := startSingle(t, dir, nil)
	update(t, v.documents, "notes", "", "one")
	_, err := v.documents.UpdateDocument(t.Context(), &samplingv1.UpdateDocumentRequest{Name: document.Shadow, Content: old})
	require.ErrorContains(t, err, "replace expression with ottl_condition")
	// Bypass validation to store the document as an earlier release did.
	stored := v.node.Primary().Tenant(tenant.Default)
	_, err = stored.PutDocument(document.Policies, stored.Document(document.Policies).GetEtag(), old)
	require.NoError(t, err)
	v.stop()

	v = startSingle(t, dir, nil)
	require.Eventually(t, func() bool { return len(v.node.Primary().Tenant(tenant.Default).Policies().GetErrors()) > 0 }, testTimeout, testTick)
	decided, err := v.client.Decide(t.Context(), facts(1, 1))
	require.NoError(t, err)
	require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, decided.GetDecisions()[0].GetVerdict())
	require.Contains(t, decided.GetDecisions()[0].GetReason(), "contains CEL")
	current, err := v.client.GetPolicySet(t.Context(), &samplingv1.GetPolicySetRequest{})
	require.NoError(t, err)

	set := current.GetPolicySet()
	require.Regexp(t, `policies\[0\].expression.cel: CEL is no longer supported`, set.GetErrors())
	versions, err := v.documents.ListDocumentVersions(t.Context(), &samplingv1.ListDocumentVersionsRequest{Name: document.Policies})
	require.NoError(t, err)
	require.Len(t, versions.GetVersions(), 2)
	notes, err := v.documents.GetDocument(t.Context(), &samplingv1.GetDocumentRequest{Name: "notes"})
	require.NoError(t, err)
	require.Equal(t, "one", notes.GetDocument().GetContent())

	set.Policies = fsm.DefaultPolicies().GetPolicies()
	updated, err := v.client.UpdatePolicySet(t.Context(), &samplingv1.UpdatePolicySetRequest{PolicySet: set, Etag: set.GetEtag()})
	require.NoError(t, err)
	require.Empty(t, updated.GetPolicySet().GetErrors())
	_, err = v.documents.RollbackDocument(t.Context(), &samplingv1.RollbackDocumentRequest{
		Name: document.Policies, Version: 2, Etag: updated.GetPolicySet().GetEtag(),
	})
	require.ErrorContains(t, err, "replace expression with ottl_condition")
}
