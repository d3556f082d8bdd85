package system

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/triflow/triflow/internal/testing/kubetest"
)

// The telemetry names only the pod, and the name of the Deployment differs from that of the service.
func TestIntegrationKubernetesRollbackFromOTLP(t *testing.T) {
	t.Parallel()
	cluster := kubetest.New(t, root)
	require.NoError(t, cluster.AddNamespace(t.Context(), "shop"))
	good, bad := deployCart(t, cluster, "1.0"), deployCart(t, cluster, "2.0")
	s := startAll(t, tempPath(t, "data"), "--remediation-kube-config", cluster.TriflowConfig,
		"--remediation-kube-namespaces", "shop", "--remediation-kube-cluster", "eu/prod")

	traffic := cartTraffic{s, time.Now().Add(-6 * time.Minute), rand.New(rand.NewPCG(1, 2))}
	traffic.sendUntil(time.Now().Add(-time.Minute), good, "1.0", 0)
	var list struct {
		Remediations []struct {
			ID, PlanHash string
			Steps        []struct{ DryRun string }
		}
	}
	s.gateway.await(diagnosisTimeout, "a plan", func() bool {
		traffic.sendUntil(time.Now(), bad, "2.0", 0.6)
		require.Equal(t, http.StatusOK, s.get("/api/v1/remediations?state=REMEDIATION_STATE_PLANNED", &list))
		return len(list.Remediations) > 0
	})
	_, incidents := s.getText("/api/v1/incidents")
	require.Regexp(t, `"namespace":"shop",\s*"cluster":"eu/prod"`, incidents)

	plan := list.Remediations[0]
	require.Equal(t, "Roll back Deployment shop/cart-api to revision 1", plan.Steps[0].DryRun)
	require.Equal(t, bad, awaitCartPod(t, cluster, "2.0"), "nothing may change before the approval")

	path := "/api/v1/remediations/" + plan.ID
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodPost, s.rest+path+":approve", fmt.Sprintf(`{"planHash": %q}`, plan.PlanHash), nil))
	awaitCartPod(t, cluster, "1.0")
	s.gateway.await(time.Minute, "verification to start", func() bool {
		var got struct{ Remediation struct{ State string } }
		require.Equal(t, http.StatusOK, s.get(path, &got))
		return got.Remediation.State == "REMEDIATION_STATE_VERIFYING"
	})
}

// deployCart deploys a version and returns the name of its pod. The tests backdate their incidents, so a plan
// waits for symptoms after this rollout and its grace period.
func deployCart(t *testing.T, cluster *kubetest.Cluster, version string) string {
	t.Helper()
	require.NoError(t, cluster.Apply(t.Context(), "shop", fmt.Sprintf(`
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart-api}
spec:
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart, version: %q}}
    spec: {terminationGracePeriodSeconds: 0, containers: [{name: app, image: "cart:%[1]s"}]}`, version)))
	return awaitCartPod(t, cluster, version)
}

// awaitCartPod waits until the only pod has the given version, and returns its name.
func awaitCartPod(t *testing.T, cluster *kubetest.Cluster, version string) (name string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		pods, err := cluster.Resource("v1", "Pod", "shop").List(t.Context(), metav1.ListOptions{})
		require.NoError(c, err)
		require.Len(c, pods.Items, 1)
		require.Equal(c, version, pods.Items[0].GetLabels()["version"])
		name = pods.Items[0].GetName()
	}, time.Minute, 100*time.Millisecond)
	return name
}

// cartTraffic generates ten requests per second, starting at next.
type cartTraffic struct {
	*system
	next   time.Time
	random *rand.Rand
}

func (c *cartTraffic) sendUntil(end time.Time, pod, version string, errorRatio float64) {
	c.t.Helper()
	var spans []*tracepb.Span
	for ; c.next.Before(end); c.next = c.next.Add(100 * time.Millisecond) {
		id, at := binary.BigEndian.AppendUint64(nil, c.random.Uint64()), uint64(c.next.UnixNano())
		span := &tracepb.Span{
			TraceId: slices.Concat(id, id), SpanId: id, Name: "GET /cart", Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: at - uint64(20*time.Millisecond), EndTimeUnixNano: at,
		}
		if c.random.Float64() < errorRatio {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		spans = append(spans, span)
	}

	resp, body := c.postOTLP(spanPayload(resourceWith("service.name", "cart", "service.version", version,
		"k8s.cluster.name", "eu/prod", "k8s.namespace.name", "shop", "k8s.pod.name", pod, "k8s.container.name", "app"), spans...))
	require.Equal(c.t, http.StatusOK, resp.StatusCode, body)
}
