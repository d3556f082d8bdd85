package sampling

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestTenantsAreIsolated(t *testing.T) {
	c := newCluster(t)
	leader := c.leader(t)
	follower := c.voters[(leader+1)%3] // forwarded requests must keep their tenant
	red, blue := tenant.NewContext(t.Context(), "red"), tenant.NewContext(t.Context(), "blue")

	watch, err := follower.client.WatchDecisions(blue, &samplingv1.WatchDecisionsRequest{})
	require.NoError(t, err)
	_, err = watch.Header()
	require.NoError(t, err)

	initial, err := follower.client.GetPolicySet(red, &samplingv1.GetPolicySetRequest{})
	require.NoError(t, err)

	dropAll := &samplingv1.UpdatePolicySetRequest{PolicySet: &samplingv1.PolicySet{}, Etag: initial.GetPolicySet().GetEtag(), AllowDropAll: true}
	_, err = follower.client.UpdatePolicySet(red, dropAll)
	require.NoError(t, err)
	_, err = follower.client.UpdateShadow(red, &samplingv1.UpdateShadowRequest{PolicySet: halfPolicySet()})
	require.NoError(t, err)

	for _, ctx := range []context.Context{red, blue} {
		_, err = follower.client.Decide(ctx, facts(0, 1))
		require.NoError(t, err)
		_, err = follower.leases.AcquireLease(ctx, &samplingv1.AcquireLeaseRequest{Name: "job", Holder: tenant.FromContext(ctx), Ttl: durationpb.New(time.Hour)})
		require.NoError(t, err)
	}

	first, err := watch.Recv()
	require.NoError(t, err)
	require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, first.GetDecisions()[0].GetVerdict(), "the earlier drop belongs to red")

	_, err = follower.client.GetShadow(red, &samplingv1.GetShadowRequest{})
	require.NoError(t, err)
	_, err = follower.client.GetShadow(blue, &samplingv1.GetShadowRequest{})
	require.Equal(t, codes.NotFound, status.Code(err))

	check := func(v *voter) {
		for ctx, want := range map[context.Context]struct {
			verdict   samplingv1.Verdict
			documents int
		}{
			red:         {samplingv1.Verdict_VERDICT_DROP, 2},
			blue:        {samplingv1.Verdict_VERDICT_KEEP, 1},
			t.Context(): {samplingv1.Verdict_VERDICT_UNSPECIFIED, 1},
		} {
			got, err := v.client.GetDecision(ctx, &samplingv1.GetDecisionRequest{TraceId: traceID(0)})
			require.Equal(t, want.verdict, got.GetDecision().GetVerdict(), "%s: %v", tenant.FromContext(ctx), err)
			list, err := v.documents.ListDocuments(ctx, &samplingv1.ListDocumentsRequest{})
			require.NoError(t, err)
			require.Len(t, list.GetDocuments(), want.documents)
		}
	}
	v := c.voters[leader]
	check(v)
	snapshot := v.node.Primary().Raft().Snapshot()
	require.NoError(t, snapshot.Error())
	_, content, err := snapshot.Open()
	require.NoError(t, err)
	require.NoError(t, v.node.Primary().FSM.Restore(content))
	check(v)
}

func TestAgentsAndSDKsReceiveOwnTenantConfiguration(t *testing.T) {
	v := startSingle(t, t.TempDir(), func(c *Config) { c.RemoteHTTP = addresses(t, 1)[0] })
	t.Cleanup(http.DefaultClient.CloseIdleConnections)

	rates := map[string]string{"red": "0.25", "blue": "0.75"}
	collectors := map[string]*collector{}
	for owner, rate := range rates {
		collectors[owner] = startTenantCollector(t, v, owner, "ws", 1)
		for name, content := range map[string]string{
			"agent.collector": owner,
			"remote-sampling": `{"default_strategy": {"type": "probabilistic", "param": ` + rate + `}}`,
		} {
			_, err := v.documents.UpdateDocument(tenant.NewContext(t.Context(), owner), &samplingv1.UpdateDocumentRequest{Name: name, Content: content})
			require.NoError(t, err)
		}
	}

	for owner, c := range collectors {
		require.Eventually(t, func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return string(c.config) == owner
		}, testTimeout, testTick)

		request, err := http.NewRequest(http.MethodGet, "http://"+v.cfg.RemoteHTTP+"/sampling?service="+owner, nil)
		require.NoError(t, err)
		request.Header.Set(tenant.Header, owner)
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, errors.Join(err, response.Body.Close()))
		require.Contains(t, string(body), rates[owner])
	}

	for owner, want := range map[string]int{"red": 1, "blue": 1, tenant.Default: 0} {
		got, err := v.fleet.ListAgents(tenant.NewContext(t.Context(), owner), &samplingv1.ListAgentsRequest{})
		require.NoError(t, err)
		require.Len(t, got.GetAgents(), want)
		require.Len(t, got.GetRemoteSamplers(), want)
	}
}
