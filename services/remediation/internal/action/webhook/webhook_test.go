package webhook

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/remediation/hook"
	"github.com/triflow/triflow/pkg/security/signature"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

type received struct {
	hook.Request
	path, body string
}

// receiver verifies and records requests.
type receiver struct {
	*httptest.Server
	requests chan received
	status   atomic.Int32
	body     atomic.Value
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{requests: make(chan received, 20)}
	r.status.Store(http.StatusOK)
	r.body.Store("")
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		got := received{path: req.URL.Path, body: string(body)}
		assert.NoError(t, signature.Verify(req.Header, signature.Key("key"), time.Now(), body))
		assert.NoError(t, json.Unmarshal(body, &got.Request))
		assert.Equal(t, got.IdempotencyKey, req.Header.Get(signature.HeaderID))
		assert.Equal(t, got.IdempotencyKey, req.Header.Get("Idempotency-Key"))
		r.requests <- got
		w.Header().Set("Location", "/secret")
		w.WriteHeader(int(r.status.Load()))
		io.WriteString(w, r.body.Load().(string))
	}))
	t.Cleanup(r.Close)
	return r
}

func newAction(t *testing.T, allow ...string) *Action {
	a, err := New(Config{Allow: allow, Secret: "key"}, time.Now)
	require.NoError(t, err)
	t.Cleanup(a.Close)
	return a
}

func plan(t *testing.T, a *Action, parameters map[string]string) action.Call {
	t.Helper()
	step, err := a.DryRun(tenant.NewContext(t.Context(), "acme"), action.Request{Cause: &diagnosisv1.Cause{Service: "cart"}, Parameters: parameters})
	require.NoError(t, err)
	return action.Call{Plan: &remediationv1.Remediation{Id: "P", Steps: []*remediationv1.Step{step}}}
}

func TestRepeatsAreIdenticalAndUndoHasItsOwnKey(t *testing.T) {
	r, a := newReceiver(t), newAction(t, "127.0.0.1")
	c := plan(t, a, map[string]string{"url": r.URL + "/secret", "undo_url": r.URL + "/undo?secret", "data.team": "a"})
	_, err := a.Check(t.Context(), c)
	require.NoError(t, err)
	require.Empty(t, r.requests, "nothing is sent without dry_run_url")
	require.True(t, c.Step().GetUndoable())

	for range 2 {
		result, err := newAction(t, "127.0.0.0/8").Apply(t.Context(), c)
		require.NoError(t, err)
		require.NotContains(t, result, "secret")
		c.Plan.Confidence++
	}

	first := <-r.requests
	require.Equal(t, first, <-r.requests)
	require.Equal(t, hook.Request{
		Phase: hook.Apply, IdempotencyKey: "P/1", RemediationID: "P", Step: 1, Tenant: "acme", Service: "cart", Data: map[string]string{"team": "a"},
	}, first.Request)
	_, err = a.Undo(t.Context(), c)
	require.NoError(t, err)

	undo := <-r.requests
	require.Equal(t, []string{"/undo", "undo", "P/1/undo", "P/1"}, []string{undo.path, string(undo.Phase), undo.IdempotencyKey, undo.ApplyKey})

	other := plan(t, a, map[string]string{"url": r.URL + "/other"}).Step()
	require.False(t, other.GetUndoable())
	require.NotEqual(t, other.GetParameters()["url_fingerprint"], c.Step().GetParameters()["url_fingerprint"])
	c.Step().Snapshot = nil
	require.NotContains(t, c.Step().String(), "secret")
}

func TestDryRunSetsDiffAndPrecondition(t *testing.T) {
	r, a := newReceiver(t), newAction(t, "127.0.0.1")
	const reply = `{"summary": "Roll\nback", "state_version": "7", "diff": [{"path": "v", "after": "old"}], "replicas": {"total": 3, "ready": 3}}`
	r.body.Store(reply)
	c := plan(t, a, map[string]string{"url": r.URL, "dry_run_url": r.URL + "/dry"})
	require.Equal(t, "/dry", (<-r.requests).path)
	require.Equal(t, "Roll back", c.Step().GetDryRun())
	require.Equal(t, "old", c.Step().GetDiff()[0].GetAfter())
	require.EqualValues(t, 3, c.Step().GetBlastRadius().GetTotalReplicas())
	_, err := a.Apply(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, "7", (<-r.requests).StateVersion)

	for edit, want := range map[[2]string]error{
		{`"ready": 3`, `"ready": 2`}: nil, {"7", "8"}: action.ErrTargetChanged, {"old", "older"}: action.ErrTargetChanged,
		{`"total": 3`, `"total": -1`}: action.ErrRefused, {"{", "<html>"}: action.ErrRefused,
	} {
		r.body.Store(strings.Replace(reply, edit[0], edit[1], 1))

		_, err := a.Check(t.Context(), c)
		require.ErrorIs(t, err, want, edit)
		require.Equal(t, hook.DryRun, (<-r.requests).Phase)
	}
}

func TestOnlyDefiniteFailuresArePermanent(t *testing.T) {
	r, a := newReceiver(t), newAction(t, "127.0.0.1")
	c := plan(t, a, map[string]string{"url": r.URL + "/secret"})
	r.body.Store("Cannot POST /secret")

	check := func(want error) {
		_, err := a.Apply(t.Context(), c)
		require.Error(t, err)
		require.NotContains(t, err.Error(), "secret")
		if want != nil {
			require.ErrorIs(t, err, want)
		} else {
			require.NotErrorIs(t, err, action.ErrRefused)
			require.NotErrorIs(t, err, action.ErrTargetChanged)
		}
	}
	statuses := map[int32]error{307: action.ErrRefused, 404: action.ErrRefused, 412: action.ErrTargetChanged, 409: nil, 429: nil, 503: nil}
	for status, want := range statuses {
		r.status.Store(status)
		check(want)
	}
	require.Len(t, r.requests, len(statuses), "redirects are not followed")
	r.Close()
	check(nil)
}

func TestUnlistedTargetsAreRefused(t *testing.T) {
	r, a := newReceiver(t), newAction(t, "Example.com", "localhost", "10.1.0.0/16")
	for _, address := range []string{
		"http://example.com.evil.test", "http://example.com@evil.test", "http://u:secret@example.com", "ftp://example.com",
		"http://10.2.0.1", "http://2130706433", "http://[::ffff:127.0.0.1]", "http://example.com/%",
	} {
		for _, name := range []string{"url", "undo_url", "dry_run_url"} {
			parameters := map[string]string{"url": "http://example.com"}
			parameters[name] = address + "/secret"
			_, err := a.DryRun(t.Context(), action.Request{Parameters: parameters})
			require.ErrorIs(t, err, action.ErrRefused, address)
			require.NotContains(t, err.Error(), "secret")
		}
	}

	for _, ip := range []string{"169.254.169.254", "100.100.100.200", "fd00:ec2::254", "64:ff9b::7f00:1", "::ffff:10.2.0.1", "0.0.0.0"} {
		require.ErrorIs(t, a.allow.checkDial(net.JoinHostPort(ip, "80")), action.ErrRefused, ip)
	}
	require.NoError(t, a.allow.checkDial("10.1.2.3:80"))
	require.NoError(t, a.allow.checkDial("8.8.8.8:80"))

	c := plan(t, a, map[string]string{"url": strings.Replace(r.URL, "127.0.0.1", "localhost", 1)})
	_, err := a.Apply(t.Context(), c)
	require.ErrorIs(t, err, action.ErrRefused, "a listed name resolves to an unlisted private address")
	_, err = newAction(t).Check(t.Context(), c)
	require.ErrorIs(t, err, action.ErrRefused, "the host has been removed from the allowlist")
	require.Empty(t, r.requests)
}

func TestValidate(t *testing.T) {
	require.NoError(t, Config{}.Validate())
	require.NoError(t, Config{Allow: []string{"a.example", "::1", "10.0.0.0/8"}, Secret: "key"}.Validate())
	err := Config{Allow: []string{"a", "https://a"}}.Validate()
	require.ErrorContains(t, err, "remediation.webhook-secret")
	require.ErrorContains(t, err, "remediation.webhook-allow: entry 2")
}
