package system

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/internal/testing/kubetest"
	"github.com/triflow/triflow/internal/testing/testenv"
)

const cartPod = "cart-7c9d5b6f4-k2x8q"

// TestIntegrationKubePrometheusStack follows docs/how-to/kube-prometheus-stack.md with a shorter scrape
// interval. Set TRIFLOW_TEST_SCRAPE_INTERVAL=30s for that of the guide, which takes about 12 minutes.
func TestIntegrationKubePrometheusStack(t *testing.T) {
	t.Parallel()

	interval := cmp.Or(os.Getenv("TRIFLOW_TEST_SCRAPE_INTERVAL"), "2s")
	guide, ports := readStackGuide(t), freePorts(t, 2)
	prometheus, alertmanager := "127.0.0.1:"+ports[0], "127.0.0.1:"+ports[1]
	s := startAll(t, tempPath(t, "data"), "--auth-file", writeTenantTokens(t), "--notify-alertmanager=http://"+alertmanager,
		"--notify-external-url=https://triflow.example.com", "--notify-namespace=triflow")
	reader := &tenantClient{system: s, client: http.DefaultClient, header: http.Header{"Authorization": {"Bearer read-default"}}}
	get := func(target string) string { return reader.do(http.MethodGet, target, "").text }

	var faultStart atomic.Pointer[time.Time]
	pages := startStackAlertmanager(t, guide, alertmanager, s)
	startStackPrometheus(t, guide, prometheus, alertmanager, interval, &faultStart)
	cluster := kubetest.New(t, root)
	collector := startStackCollector(t, guide, cluster, "PROMETHEUS_ADDRESS="+prometheus, "SCRAPE_INTERVAL="+interval, "TRIFLOW_ENDPOINT="+s.otlp)
	period, err := time.ParseDuration(interval)
	require.NoError(t, err)

	baselineTime := max(baselinePeriod, 20*period)
	baseline := url.QueryEscape(fmt.Sprintf(`count_over_time(http_requests_total{job="cart"}[1h]) >= %d`, baselineTime/period))
	collector.await(2*time.Minute+2*baselineTime, "a baseline", func() bool { return strings.Contains(get("/prometheus/api/v1/query?query="+baseline), "cart") })

	faultStart.Store(new(time.Now()))
	require.NoError(t, cluster.Apply(t.Context(), "shop", fmt.Sprintf(`{apiVersion: v1, kind: Event, metadata: {name: probe},
type: Warning, reason: Unhealthy, message: Readiness probe failed, lastTimestamp: %q, involvedObject: {kind: Pod, namespace: shop, name: %s}}`,
		time.Now().Add(time.Second).UTC().Format(time.RFC3339), cartPod)))
	var page stackAlert
	s.gateway.await(5*time.Minute, "a page", func() bool {
		select {
		case page = <-pages:
		default:
		}
		return page.Labels["service"] == "cart"
	})
	t.Logf("paged after %v: %s", time.Since(*faultStart.Load()), page.Annotations["description"])
	id := page.Labels["incident_id"]
	assert.Equal(t, "TriflowIncident", page.Labels["alertname"])
	assert.Equal(t, "prod", page.Labels["cluster"])
	assert.Equal(t, "https://triflow.example.com/incidents/"+id, page.GeneratorURL)

	type alert struct {
		Name, Reason string
		Diagnosis    *incident
	}
	var list struct{ Alerts []alert }
	isDiagnosed := func(a alert) bool { return a.Name == "HighErrorRatio" && a.Diagnosis != nil && a.Diagnosis.ID == id }
	isAboutAll := func(a alert) bool {
		return a.Name == "ErrorBudgetBurn" && (a.Diagnosis != nil || strings.Contains(a.Reason, "whole system"))
	}
	s.gateway.await(5*time.Minute, "the diagnoses of both alerts", func() bool {
		list.Alerts = nil
		require.NoError(t, json.Unmarshal([]byte(get("/api/v1/alerts")), &list))
		return slices.ContainsFunc(list.Alerts, isDiagnosed) && slices.ContainsFunc(list.Alerts, isAboutAll)
	})
	s.gateway.await(time.Minute, "the alert and the event in the incident", func() bool {
		text := get("/api/v1/incidents/" + id)
		return strings.Contains(text, "Alert HighErrorRatio fired for cart") && strings.Contains(text, "Readiness probe failed")
	})
	assert.Regexp(t, `"failedRequests":[1-9]`, get("/api/v1/incidents?service=cart"))
	text, err := exec.Command(binaryPath, "alerts", "--server", s.rest, "--token-file", writeStackFile(t, "token", "read-default")).CombinedOutput()
	require.NoError(t, err, "%s", text)
	assert.Regexp(t, `HighErrorRatio +firing +cart \[shop\] +`+id, string(text))
	assert.NotRegexp(t, "Watchdog|TriflowIncident", string(text))

	for _, exporter := range []string{"kubelet", "kube-state-metrics"} {
		assert.NotContains(t, get("/api/v1/service-states"), exporter)
	}
}

// stackGuide holds the YAML blocks of the guide.
type stackGuide struct {
	manifests string
	values    struct {
		Prometheus struct {
			PrometheusSpec struct{ ExternalLabels json.RawMessage }
		}
		Alertmanager struct{ Config json.RawMessage }
	}
}

func readStackGuide(t *testing.T) (g stackGuide) {
	text, err := os.ReadFile(filepath.Join(root, "docs/how-to/kube-prometheus-stack.md"))
	require.NoError(t, err)

	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(text, -1)
	require.Len(t, blocks, 3)
	g.manifests = string(blocks[0][1])
	require.NoError(t, yaml.Unmarshal(blocks[2][1], &g.values))
	return g
}

func writeStackFile(t *testing.T, name, text string) string {
	path := tempPath(t, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func startStackProgram(t *testing.T, path string, args ...string) *process {
	p := launch(t, path, args...)
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // it may have exited
		if <-p.exited; t.Failed() {
			t.Logf("output of %s:\n%s", path, p.output)
		}
	})
	return p
}

type stackAlert struct {
	Labels, Annotations map[string]string
	GeneratorURL        string
}

// startStackAlertmanager returns the alerts that reach the route for critical alerts of the namespace shop.
func startStackAlertmanager(t *testing.T, guide stackGuide, address string, s *system) <-chan stackAlert {
	pages := make(chan stackAlert, 100)
	pager := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct{ Alerts []stackAlert }
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&body))

		for _, a := range body.Alerts {
			pages <- a
		}
	}))
	t.Cleanup(pager.Close)
	config := strings.NewReplacer(
		"https://pager.example.com", pager.URL, "http://triflow.triflow:8080", s.rest,
		"/etc/alertmanager/secrets/triflow-alertmanager/token", writeStackFile(t, "token", "send-default\n"),
		`"route":{`, `"route":{"group_wait":"1s","group_interval":"1s",`,
	).Replace(string(guide.values.Alertmanager.Config))
	startStackProgram(t, testenv.Program(t, "prometheus-alertmanager"), "--config.file="+writeStackFile(t, "config.yaml", config),
		"--storage.path="+t.TempDir(), "--web.listen-address="+address, "--cluster.listen-address=")
	return pages
}

// startStackPrometheus scrapes two applications, kube-state-metrics and cAdvisor, with the target labels
// of the Prometheus operator. Half of the requests of cart fail after faultStart.
func startStackPrometheus(t *testing.T, guide stackGuide, address, alertmanager, interval string, faultStart *atomic.Pointer[time.Time]) {
	const requestsPerSecond = 40
	pods, start := map[string]string{"cart": cartPod, "catalog": "catalog-5d8f7c6b9-m4wzt"}, time.Now().Add(-time.Hour)
	var targets []string
	serve := func(labels string, write func(w http.ResponseWriter)) {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { write(w) }))
		t.Cleanup(server.Close)
		targets = append(targets, fmt.Sprintf("{targets: [%q], labels: {%s}}", server.Listener.Addr(), labels))
	}

	for name, pod := range pods {
		serve(fmt.Sprintf("job: %s, service: %[1]s, namespace: shop, pod: %s", name, pod), func(w http.ResponseWriter) {
			total, failed := int(time.Since(start).Seconds()*requestsPerSecond), 0
			if since := faultStart.Load(); since != nil && name == "cart" {
				failed = int(time.Since(*since).Seconds() * requestsPerSecond / 2)
			}
			fmt.Fprintf(w, "http_requests_total{code=\"200\"} %d\nhttp_requests_total{code=\"500\"} %d\n", total-failed, failed)
		})
	}
	serve("job: kube-state-metrics, namespace: monitoring, pod: kube-state-metrics-6b7d8f9c4-q7r2x", func(w http.ResponseWriter) {
		for _, pod := range pods {
			fmt.Fprintf(w, "kube_pod_info{namespace=\"shop\",pod=%q,node=\"node-a\"} 1\n", pod)
		}
	})
	serve("job: kubelet, namespace: kube-system, node: node-a", func(w http.ResponseWriter) {
		fmt.Fprintln(w, "machine_cpu_cores 4")

		for name, pod := range pods {
			fmt.Fprintf(w, "container_memory_working_set_bytes{namespace=\"shop\",pod=%q,container=%q} 1e8\n", pod, name)
		}
	})

	rules := writeStackFile(t, "rules.yaml", `groups:
- name: shop
  rules:
  - {alert: Watchdog, expr: vector(1), labels: {severity: none}}
  - {alert: ErrorBudgetBurn, expr: 'sum(rate(http_requests_total{code="500"}[2m])) > 0', labels: {severity: warning}}
  - alert: HighErrorRatio
    expr: sum by (namespace, job) (rate(http_requests_total{code="500"}[2m])) / sum by (namespace, job) (rate(http_requests_total[2m])) > 0.05
    labels: {severity: warning}
`)
	config := fmt.Sprintf(`global: {scrape_interval: %s, evaluation_interval: %[1]s, external_labels: %s}
rule_files: [%q]
alerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}
scrape_configs: [{job_name: cluster, honor_labels: true, static_configs: [%s]}]
`, interval, guide.values.Prometheus.PrometheusSpec.ExternalLabels, rules, alertmanager, strings.Join(targets, ", "))
	startStackProgram(t, testenv.Program(t, "prometheus"), "--config.file="+writeStackFile(t, "config.yaml", config),
		"--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+address)
}

// startStackCollector applies the manifests of the guide, and runs deploy/collector.yaml with the
// permissions of their service account.
func startStackCollector(t *testing.T, guide stackGuide, cluster *kubetest.Cluster, env ...string) *process {
	require.NoError(t, cluster.AddNamespace(t.Context(), "shop"))
	require.NoError(t, cluster.Apply(t.Context(), "", "{apiVersion: v1, kind: Namespace, metadata: {name: triflow}}"))
	require.NoError(t, cluster.Apply(t.Context(), "triflow", guide.manifests))
	text, err := os.ReadFile(cluster.AdminConfig)
	require.NoError(t, err)
	text, err = yaml.YAMLToJSON(text)
	require.NoError(t, err)

	kubeconfig := strings.Replace(string(text), `"user":{`, `"user":{"as":"system:serviceaccount:triflow:triflow-collector",`, 1)
	require.NotEqual(t, string(text), kubeconfig)
	args := append(env, "TRIFLOW_TOKEN=send-default", "KUBECONFIG="+writeStackFile(t, "kubeconfig", kubeconfig), testenv.Program(t, "otelcol"),
		"--config="+filepath.Join(root, "deploy/collector.yaml"), "--config="+writeStackFile(t, "outside.yaml", "receivers: {k8s_events: {auth_type: kubeConfig}}"))
	return startStackProgram(t, "env", args...)
}
