package watcher_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/triflow/triflow/internal/testing/kubetest"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher"
)

const root, planted = "../..", "hunter2"

// receiver is an OTLP endpoint, and the writer of the watcher's log.
type receiver struct {
	mu       sync.Mutex
	output   strings.Builder // all requests and log lines
	edits    []kube.Edit
	reverts  []*kube.Revert // removed from the edits
	problems []kube.Problem
}

func (r *receiver) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.Write(p)
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	w.Header().Set("Content-Type", "application/x-protobuf")

	unzipped, err := gzip.NewReader(req.Body)
	if err != nil {
		return // a health check
	}

	var logs logspb.LogsData
	body, err := io.ReadAll(unzipped)
	if err != nil || proto.Unmarshal(body, &logs) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.output.Write(body)

	for _, resource := range logs.GetResourceLogs() {
		for _, record := range resource.GetScopeLogs()[0].GetLogRecords() {
			r.add(record)
		}
	}
}

func (r *receiver) add(record *logspb.LogRecord) {
	attributes := map[string]string{}
	for _, a := range record.GetAttributes() {
		attributes[a.GetKey()] = a.GetValue().GetStringValue()
	}

	data := []byte(attributes[kube.DataKey])
	if e, err := kube.ParseEdit(data); err == nil && attributes[kube.TypeKey] == kube.EditType {
		r.reverts = append(r.reverts, e.Revert)

		e.Time = time.Time{}
		e.Revert = nil
		r.edits = append(r.edits, e)
	}
	if p, err := kube.ParseProblem(data); err == nil {
		r.problems = append(r.problems, p)
	}
}

// await waits until check passes. It holds the lock during each call.
func (r *receiver) await(t *testing.T, check func(c *assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		r.mu.Lock()
		defer r.mu.Unlock()
		check(c)
	}, 2*time.Minute, 20*time.Millisecond)
}

func (r *receiver) awaitText(t *testing.T, text string) {
	t.Helper()
	r.await(t, func(c *assert.CollectT) { assert.Contains(c, r.output.String(), text) })
}

// start runs a watcher until the test ends, and waits until it is ready.
func start(t *testing.T, kubeconfig string) *receiver {
	r := &receiver{}
	backend := httptest.NewServer(r)
	t.Cleanup(backend.Close)

	s, err := watcher.New(watcher.Config{Kubeconfig: kubeconfig, Endpoint: settings.URL(backend.URL)},
		watcher.Deps{Log: slog.New(slog.NewTextHandler(r, nil)), Meter: noop.Meter{}, Now: time.Now})
	require.NoError(t, err)

	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, s.Run(t.Context())) })
	t.Cleanup(running.Wait)

	require.Eventually(t, func() bool { return s.Ready() == nil }, 2*time.Minute, 20*time.Millisecond)
	return r
}

// grant returns a kubeconfig for a user with the role of the watcher, less a resource unless that is empty.
// The tests of the chart check that it has the same role.
func grant(t *testing.T, c *kubetest.Cluster, user, without string) string {
	manifests, err := os.ReadFile(root + "/deploy/k8s/watcher/rbac.yaml")
	require.NoError(t, err)

	role := strings.ReplaceAll(string(manifests), "triflow-watcher", user)
	role = strings.Replace(role, "kind: ServiceAccount, name:", "kind: User, name:", 1)
	if without != "" {
		role = strings.Replace(role, without+", ", "", 1)
	}
	require.NoError(t, c.Apply(t.Context(), "shop", role))

	config, err := clientcmd.LoadFromFile(c.AdminConfig)
	require.NoError(t, err)

	config.AuthInfos["test"].Impersonate = user
	path := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, clientcmd.WriteToFile(*config, path))
	return path
}

const application = `{apiVersion: v1, kind: ConfigMap, metadata: {name: cart}, data: {CACHE_TTL: 30s, DB: "postgres://cart:hunter2@db/cart"}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: unused}, data: {A: a}}
---
{apiVersion: v1, kind: Service, metadata: {name: cart}, spec: {selector: {app: cart}, ports: [{name: http, port: 80, targetPort: 8080}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart}
spec:
  replicas: 1
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart}}
    spec:
      containers:
        - {name: app, image: "cart:1", envFrom: [{configMapRef: {name: cart}}], env: [{name: DB_PASSWORD, value: hunter2}]}`

const warning = `{apiVersion: v1, kind: Event, metadata: {name: %s}, type: Warning, reason: Failed, message: %q, involvedObject: {kind: Pod, namespace: shop, name: p}}`

func TestIntegrationWatcherReportsEditsProblemsAndEvents(t *testing.T) {
	c, ctx := kubetest.New(t, root), t.Context()
	require.NoError(t, c.AddNamespace(ctx, "shop"))

	full, restricted := grant(t, c, "full", ""), grant(t, c, "restricted", "configmaps")
	require.NoError(t, c.Apply(ctx, "shop", application+"\n---\n"+fmt.Sprintf(warning, "old", "an old event")))
	r, limited := start(t, full), start(t, restricted)

	patch := func(o kube.Object, manager, body string, subresource ...string) {
		version := map[bool]string{true: "apps/v1", false: "v1"}[o.Kind == "Deployment"]
		_, err := c.Resource(version, o.Kind, "shop").Patch(ctx, o.Name, types.StrategicMergePatchType, []byte(body), metav1.PatchOptions{FieldManager: manager}, subresource...)
		require.NoError(t, err)
	}
	id := func(kind, name string) kube.Object { return kube.Object{Kind: kind, Namespace: "shop", Name: name} }
	deployment, service := id("Deployment", "cart"), id("Service", "cart")

	created, err := c.Resource("v1", "Service", "shop").Get(ctx, "cart", metav1.GetOptions{})
	require.NoError(t, err)

	addresses := []string{fmt.Sprint(created.Object["spec"].(map[string]any)["clusterIP"], ":80")}
	targets := []kube.Target{{Object: deployment, Services: []string{"cart"}, Addresses: addresses}}

	patch(id("ConfigMap", "unused"), "editor", `{"data": {"A": "b"}}`)
	patch(id("ConfigMap", "cart"), "editor", `{"data": {"CACHE_TTL": "0s", "DB": "postgres://cart:hunter2@other/cart"}}`)
	patch(deployment, "scaler", `{"spec": {"replicas": 2}}`, "scale")
	patch(deployment, "helm", `{"spec": {"template": {"spec": {"containers": [{"name": "app", "image": "cart:2", "env": [{"name": "DB_PASSWORD", "value": "hunter23"}]}]}}}}`)

	// Resources are watched separately, and the targets of those edits have the Service.
	r.await(t, func(c *assert.CollectT) { assert.Len(c, r.edits, 3) })
	limited.await(t, func(c *assert.CollectT) { assert.Len(c, limited.edits, 2) })
	patch(service, "kubectl-patch", `{"spec": {"selector": {"app": "carts"}}}`)
	require.NoError(t, c.Apply(ctx, "shop", fmt.Sprintf(warning, "new", "dial redis://:hunter2@cache failed")))

	want := []kube.Edit{
		{Object: id("ConfigMap", "cart"), Operation: kube.Updated, Manager: "editor", Targets: []kube.Target{{Object: deployment, Services: []string{"cart"}, Addresses: addresses, AtStart: true}}, Fields: []kube.FieldChange{
			{Path: "data.CACHE_TTL", Before: "30s", After: "0s"},
			{Path: "data.DB", Before: "postgres://cart:xxxxx@db/cart", After: "postgres://cart:xxxxx@other/cart", Redacted: true},
		}},
		{Object: deployment, Operation: kube.Updated, Manager: "scaler", Targets: targets, Fields: []kube.FieldChange{{Path: "spec.replicas", Before: "1", After: "2"}}},
		{Object: deployment, Operation: kube.Updated, Manager: "helm", Targets: targets, Fields: []kube.FieldChange{
			{Path: "spec.template.spec.containers[app].env[DB_PASSWORD].value", Before: kube.Mask, After: kube.Mask, Redacted: true},
			{Path: "spec.template.spec.containers[app].image", Before: "cart:1", After: "cart:2"},
		}},
		{Object: service, Operation: kube.Updated, Manager: "kubectl-patch", Targets: targets, Fields: []kube.FieldChange{{Path: "spec.selector.app", Before: "cart", After: "carts"}}},
	}
	r.await(t, func(c *assert.CollectT) { assert.ElementsMatch(c, want, r.edits) })
	limited.await(t, func(c *assert.CollectT) { assert.ElementsMatch(c, want[1:], limited.edits) })
	r.awaitText(t, "dial redis://:xxxxx@cache failed")

	r.awaitText(t, "The selector app=carts matches no pod.")
	patch(service, "kubectl-patch", `{"spec": {"selector": {"app": "cart"}}}`)
	r.awaitText(t, "Resolved: The selector")

	r.mu.Lock()
	defer r.mu.Unlock()
	limited.mu.Lock()
	defer limited.mu.Unlock()

	for _, revert := range r.reverts {
		require.NotEmpty(t, revert.UID)
		require.NotEmpty(t, revert.Patch)
	}

	for _, p := range r.problems {
		require.Equal(t, []any{kube.NoMatchingPods, service, "spec.selector", targets}, []any{p.Reason, p.Object, p.Field, p.Targets})
	}

	require.NotContains(t, r.output.String(), "an old event")
	require.NotContains(t, r.output.String(), "level=")
	require.NotContains(t, r.output.String()+limited.output.String(), planted)
	require.Equal(t, 1, strings.Count(limited.output.String(), "level="))
	require.Contains(t, limited.output.String(), "configmaps is forbidden")
}
