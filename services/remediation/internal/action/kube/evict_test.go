package kube

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

// addBudget applies a PodDisruptionBudget and waits until it counts the given number of healthy pods.
func (f *fixture) addBudget(name, spec string, healthy int64) {
	f.t.Helper()
	f.apply(fmt.Sprintf("{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: %s}, spec: {selector: {}, %s}}", name, spec))
	f.await(func() bool {
		status := f.status("policy/v1", "PodDisruptionBudget", name)
		return status["observedGeneration"] != nil && status["currentHealthy"] == healthy
	})
}

func (f *fixture) status(apiVersion, kind, name string) map[string]any {
	o, err := shared.Resource(apiVersion, kind, f.ref.Namespace).Get(f.t.Context(), name, metav1.GetOptions{})
	require.NoError(f.t, err)

	status, _ := o.Object["status"].(map[string]any)
	return status
}

func TestIntegrationEvictionAppliesOnce(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		f.deploy(release{version: "2", spec: "replicas: 2"})
		f.addBudget("one", "maxUnavailable: 1", 2)
		before := f.pods()
		f.requireError(evictKind, action.ErrNotApplicable, "not confined")
		f.blame(before...)
		f.requireError(evictKind, action.ErrRefused, "2 pods")

		f.blame(before[1])
		p := f.plan(evictKind)
		require.Equal(t, []int32{1, 2, 2, 1}, p.radius())
		require.Equal(t, f.plan(restartKind).Target.Lease, p.Target.Lease)
		require.NoError(t, p.check())
		require.Equal(t, before, f.pods(), "dry runs must not evict")

		f.withLostResponses(1, p.apply)
		p.run()
		f.withLostResponses(0, p.apply) // a request for the new pod would consume the budget
		after := filter(f.pods(), pod.ready)
		require.Len(t, after, 2)
		require.Contains(t, after, before[0])
		require.NotContains(t, after, before[1])
		require.ErrorIs(t, p.check(), action.ErrTargetChanged)

		for _, e := range f.entities {
			e.LastSeenTime.Seconds-- // creation times are truncated to seconds
		}
		f.requireError(evictKind, action.ErrRefused, "deleted or replaced")
	}, kindDeployment, kindStatefulSet)
}

func TestIntegrationEvictionRespectsBudgets(t *testing.T) {
	t.Parallel()
	const one, prevented = "maxUnavailable: 1", "PodDisruptionBudget prevents"
	for name, tc := range map[string]struct {
		replicas, unready, evict int
		budgets                  []string
		refusal                  string
	}{
		"exhausted":        {1, 0, 0, []string{"maxUnavailable: 0"}, prevented},
		"two budgets":      {1, 0, 0, []string{one, one}, "more than one"},
		"unready pod":      {2, 1, 0, []string{one}, ""},
		"other unready":    {2, 1, 1, []string{one}, prevented},
		"only pod unready": {1, 1, 0, []string{one}, prevented},
		"always allow":     {1, 1, 0, []string{one + ", unhealthyPodEvictionPolicy: AlwaysAllow"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, kindDeployment)
			f.deploy(release{version: "2", spec: fmt.Sprint("replicas: ", tc.replicas)})
			pods := f.pods()
			f.blame(pods[tc.evict])
			p := f.plan(evictKind)
			for _, p := range pods[:tc.unready] {
				f.patch(p.ref(), "metadata: {labels: {"+unready+"}}")
			}

			for i, spec := range tc.budgets {
				f.addBudget(fmt.Sprint("budget-", i), spec, int64(tc.replicas-tc.unready))
			}
			if tc.refusal == "" {
				f.plan(evictKind).run()
				return
			}
			f.requireError(evictKind, action.ErrRefused, tc.refusal)
			require.ErrorIs(t, p.apply(), action.ErrRefused)
		})
	}
}

// A running controller processes a budget too quickly to test this against the API server.
func TestUnprocessedBudgetIsNotRefusal(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprint(w, `{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": 429,
			"details": {"retryAfterSeconds": 1, "causes": [{"reason": "DisruptionBudget"}]}}`)
	}))
	defer server.Close()

	client, err := rest.UnversionedRESTClientFor(dynamic.ConfigFor(&rest.Config{Host: server.URL}))
	require.NoError(t, err)

	c := cluster{cfg: Config{Namespaces: []string{"shop"}}, client: client}
	err = c.evict(t.Context(), persist, pod{Metadata: metadata{Namespace: "shop", Name: "cart-0"}})
	require.True(t, apierrors.HasStatusCause(err, "DisruptionBudget"), err)
	require.NotErrorIs(t, err, action.ErrRefused)
	require.EqualValues(t, 1, requests.Load(), "a retry must read the pod first")
}
