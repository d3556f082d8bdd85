package gateway_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/pkg/rpc/feed"
	"github.com/triflow/triflow/pkg/tenant"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	"github.com/triflow/triflow/proto/gen/triflow/gateway/v1/gatewayv1connect"
)

func newFeeds() gateway.Feeds {
	return gateway.Feeds{Incidents: feed.New(), Remediations: feed.New(), Anomalies: feed.New()}
}

func withFeeds(feeds gateway.Feeds) func(*gateway.Deps) {
	return func(d *gateway.Deps) { d.Feeds = feeds }
}

// watcher is an open call of Watch.
type watcher struct {
	t      *testing.T
	stream *connect.ServerStreamForClient[gatewayv1.WatchResponse]
	token  string
}

func openWatch(t *testing.T, base string, req *gatewayv1.WatchRequest) *watcher {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)

	stream, err := gatewayv1connect.NewLiveServiceClient(http.DefaultClient, base).Watch(ctx, connect.NewRequest(req))
	require.NoError(t, err)
	return &watcher{t: t, stream: stream}
}

// expect requires the next events other than bookmarks, such as "RESYNC" or "INCIDENT a".
func (w *watcher) expect(want ...string) {
	w.t.Helper()

	var got []string
	for len(got) < len(want) {
		require.True(w.t, w.stream.Receive(), "%v", w.stream.Err())

		event := w.stream.Msg()
		w.token = event.GetResumeToken()
		if event.GetKind() != gatewayv1.ChangeKind_CHANGE_KIND_BOOKMARK {
			got = append(got, strings.TrimSpace(strings.TrimPrefix(event.GetKind().String(), "CHANGE_KIND_")+" "+event.GetId()))
		}
	}
	require.Equal(w.t, want, got)
}

func TestWatchFiltersByTenantKindAndID(t *testing.T) {
	feeds := newFeeds()
	base, _ := start(t, withFeeds(feeds))
	feeds.Incidents.Publish(tenant.Default, "earlier")

	incidents := openWatch(t, base, &gatewayv1.WatchRequest{Kinds: []gatewayv1.ChangeKind{gatewayv1.ChangeKind_CHANGE_KIND_INCIDENT}})
	incidents.expect("RESYNC")

	plan := openWatch(t, base, &gatewayv1.WatchRequest{Ids: []string{"p2"}})
	plan.expect("RESYNC")

	feeds.Incidents.Publish("acme", "foreign")
	feeds.Remediations.Publish(tenant.Default, "p1")
	feeds.Remediations.Publish(tenant.Default, "p2")
	plan.expect("REMEDIATION p2")

	feeds.Anomalies.Reset() // the loss of events that are not selected does not matter
	feeds.Incidents.Publish(tenant.Default, "a")
	incidents.expect("INCIDENT a")
	feeds.Incidents.Publish(tenant.Default, "b")
	incidents.expect("INCIDENT b")
}

func TestWatchResumesAtAnotherGateway(t *testing.T) {
	feeds := newFeeds()
	first, _ := start(t, withFeeds(feeds))
	second, _ := start(t, withFeeds(feeds))

	w := openWatch(t, first, new(gatewayv1.WatchRequest))
	w.expect("RESYNC")

	for _, id := range []string{"a", "b", "c"} {
		feeds.Incidents.Publish(tenant.Default, id)
	}
	w.expect("INCIDENT a")
	feeds.Anomalies.Publish(tenant.Default, "x")

	openWatch(t, second, &gatewayv1.WatchRequest{ResumeToken: w.token}).expect("INCIDENT b", "INCIDENT c", "ANOMALY x")
}

func TestWatchSendsOneResyncAfterLoss(t *testing.T) {
	before, _ := start(t)
	w := openWatch(t, before, new(gatewayv1.WatchRequest))
	w.expect("RESYNC")

	feeds := newFeeds()
	after, _ := start(t, withFeeds(feeds))
	w = openWatch(t, after, &gatewayv1.WatchRequest{ResumeToken: w.token})
	w.expect("RESYNC")

	feeds.Anomalies.Publish(tenant.Default, "x")
	w.expect("ANOMALY x")
}

func TestWatchRejectsInvalidRequests(t *testing.T) {
	base, _ := start(t)

	for query, want := range map[string]string{
		"resume_token=abc":            "resume_token: must be the resume_token of an event",
		"kinds=0":                     "kinds: must be INCIDENT, REMEDIATION or ANOMALY",
		strings.Repeat("ids=a&", 101): "ids: must have at most 100 IDs, got 101",
	} {
		code, _, body := get(t, base+"/api/v1/live?"+query)
		require.Equal(t, http.StatusBadRequest, code)
		require.Contains(t, body, want)
		require.Contains(t, body, `"INVALID_ARGUMENT"`)
	}
}
