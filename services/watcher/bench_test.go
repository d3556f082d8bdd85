package watcher_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/triflow/triflow/internal/testing/kubetest"
	"github.com/triflow/triflow/internal/testing/loopback"
)

const benchApplications, benchReplicas = 500, 10

// benchApplication is formatted with a name, the number of replicas and a configuration file.
const benchApplication = `{apiVersion: v1, kind: ConfigMap, metadata: {name: %[1]s}, data: {CACHE_TTL: 30s, app.yaml: %[3]q}}
---
{apiVersion: v1, kind: Service, metadata: {name: %[1]s}, spec: {clusterIP: None, selector: {app: %[1]s}, ports: [{name: http, port: 80, targetPort: http}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  replicas: %[2]d
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata:
      labels: {app: %[1]s, app.kubernetes.io/part-of: shop, app.kubernetes.io/version: 1.42.0, team: checkout}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9090"}
    spec:
      nodeName: node-0
      volumes: [{name: config, configMap: {name: %[1]s}}]
      containers:
        - name: app
          image: registry.example/shop/%[1]s:1.42.0
          args: [--config, /etc/app/app.yaml, --log-level=info]
          ports: [{name: http, containerPort: 8080}, {name: metrics, containerPort: 9090}]
          envFrom: [{configMapRef: {name: %[1]s}}]
          env:
            - {name: OTEL_SERVICE_NAME, value: %[1]s}
            - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector.observability:4318"}
            - {name: REDIS_ADDR, value: "redis.shop:6379"}
            - {name: DB_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 256Mi}}
          readinessProbe: {httpGet: {path: /ready, port: http}}
          livenessProbe: {httpGet: {path: /live, port: http}}
          volumeMounts: [{name: config, mountPath: /etc/app}]
        - name: proxy
          image: registry.example/proxy:2.1.0
          ports: [{name: proxy, containerPort: 15001}]
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 64Mi}}`

const benchStatus = `{"status": {"containerStatuses": [
	{"name": "app", "image": "app", "imageID": "", "ready": true, "started": true, "restartCount": 0, "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}},
	{"name": "proxy", "image": "proxy", "imageID": "", "ready": true, "started": true, "restartCount": 0, "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}]}}`

// BenchmarkMemory reports the peak RSS of the binary in TRIFLOW_TEST_BINARY, over its initial list of
// 5,000 pods and an update of each.
func BenchmarkMemory(b *testing.B) {
	binary := os.Getenv("TRIFLOW_TEST_BINARY")
	if binary == "" {
		b.Skip("TRIFLOW_TEST_BINARY is not set")
	}

	c := kubetest.New(b, root)
	pods := createPods(b, c)

	backend := httptest.NewServer(&receiver{})
	defer backend.Close()

	ports, err := loopback.Ports(1)
	require.NoError(b, err)

	cmd := exec.CommandContext(b.Context(), binary, "watcher", "--watcher-kubeconfig", c.AdminConfig, "--watcher-endpoint", backend.URL, "--admin", "127.0.0.1:"+ports[0])
	require.NoError(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() }) // the context kills it

	require.Eventually(b, func() bool { return isReady(b, "http://127.0.0.1:"+ports[0]) }, 5*time.Minute, 100*time.Millisecond)
	b.ReportMetric(peakMiB(b, cmd.Process.Pid), "MiB-after-list")

	var updates errgroup.Group
	updates.SetLimit(8)

	for _, name := range pods {
		updates.Go(func() error {
			_, err := c.Resource("v1", "Pod", "shop").Patch(b.Context(), name, types.MergePatchType, []byte(benchStatus), metav1.PatchOptions{}, "status")
			return err
		})
	}

	require.NoError(b, updates.Wait())
	b.ReportMetric(peakMiB(b, cmd.Process.Pid), "MiB-peak")
}

func createPods(b *testing.B, c *kubetest.Cluster) (names []string) {
	require.NoError(b, c.AddNamespace(b.Context(), "shop"))

	file := strings.Repeat("upstream: {host: catalog.shop, port: 8080, timeout: 2s}\n", 100)
	for i := range benchApplications {
		require.NoError(b, c.Apply(b.Context(), "shop", fmt.Sprintf(benchApplication, fmt.Sprint("app-", i), benchReplicas, file)))
	}

	pods := c.Resource("v1", "Pod", "shop")
	require.Eventually(b, func() bool {
		page, err := pods.List(b.Context(), metav1.ListOptions{Limit: 1})
		return err == nil && page.GetRemainingItemCount() != nil && *page.GetRemainingItemCount()+1 == benchApplications*benchReplicas
	}, 20*time.Minute, 2*time.Second)

	all, err := pods.List(b.Context(), metav1.ListOptions{})
	require.NoError(b, err)

	for _, p := range all.Items {
		names = append(names, p.GetName())
	}
	return names
}

func isReady(b *testing.B, admin string) bool {
	req, err := http.NewRequestWithContext(b.Context(), http.MethodGet, admin+"/readyz", nil)
	require.NoError(b, err)

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func peakMiB(b *testing.B, pid int) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(b, err)

	kib, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]), 64)
	require.NoError(b, err)
	return kib / 1024
}
