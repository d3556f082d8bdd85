package node

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/triflow/triflow/internal/ctxtime"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

const (
	// servicesNamespace has the separate services. See testdata/services.
	servicesNamespace = "triflow-services"
	// awaitRollouts is a script that returns when the workloads of a namespace are up to date.
	awaitRollouts = `for workload in $(kubectl get statefulsets,deployments -o name); do kubectl rollout status "$workload" --timeout=4m; done`
)

// TestSeparateServices replaces every pod of deploy/k8s twice during one fault in an application.
func TestSeparateServices(t *testing.T) {
	if os.Getenv("NODE_DIR") == "" {
		t.Skip("run make test-node")
	}

	s := scenario{
		name: "separate-services", inject: "kubectl set env deployment web CALLS=http://api:9090/order",
		object: "Deployment/web", field: "env[CALLS].value",
	}

	// SCENARIOS selects subtests.
	t.Run(s.name, func(t *testing.T) {
		for _, o := range []overlay{{discovery: "consul", pods: 15}, {discovery: "dns", pods: 14}} {
			t.Run(o.discovery, func(t *testing.T) { installServices(t, o, s).runWithReplacements(t, s) })
		}
	})
}

// overlay is a kustomization in testdata/services.
type overlay struct {
	discovery string
	// pods includes those of Consul and Redis.
	pods int
}

func (o overlay) path() string { return filepath.Join("testdata", "services", o.discovery) }

// services is the node with the separate services.
type services struct {
	*cluster
	overlay overlay
	tls     *tls.Config
	// followers has the goroutines that copy the logs of pods, and followed the UIDs of those pods.
	followers sync.WaitGroup
	followed  map[types.UID]bool
}

func (c *services) runWithReplacements(t *testing.T, s scenario) {
	spans := c.startNumberedSpans(t)
	c.startLoad(t, s.name)
	c.wait(baseline)

	shell(t, s.name, s.inject, nil)
	incident, plan := c.awaitPlan(t, s)

	// The incident and the plan must remain the same, and must not be announced again.
	check := func(step string, started time.Time) {
		c.awaitPods(t)

		incidents := c.incidents(t, s.name)
		require.Empty(t, s.mismatch(incidents), step)
		require.Equal(t, incident.GetId(), incidents[0].GetId(), step)
		assert.NotEqual(t, diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, incidents[0].GetState(), step)
		assert.Equal(t, []string{plan}, c.fixes(t, incident), step)

		t.Logf("%s: %.0f s, %s", step, time.Since(started).Seconds(), c.sink.notified(s.name))
	}

	for pod := range strings.FieldsSeq(shell(t, servicesNamespace, "kubectl get pods -o name", nil)) {
		started := time.Now()
		shell(t, servicesNamespace, "kubectl delete "+pod, nil)
		check("delete "+pod, started)
	}

	started := time.Now()
	shell(t, servicesNamespace, "kubectl kustomize "+c.overlay.path()+" | sed s/triflow:node/triflow:upgraded/ | kubectl apply -f -; "+awaitRollouts, nil)
	check("upgrade", started)
	require.NotContains(t, shell(t, servicesNamespace, "kubectl get pods -o 'jsonpath={.items[*].spec.containers[*].image}'", nil), "triflow:node")

	// A second incident or plan could take as long to appear as the first.
	c.wait(baseline)
	check("upgrade and observation", started)

	c.fix(t, incident)

	// Neither the replaced pods nor the delayed telemetry are an incident. The end of the numbered spans would be one.
	var all diagnosisv1.ListIncidentsResponse
	c.call(t, "incidents", "", &all)
	assert.Len(t, titles(all.GetIncidents()), 1)
	assert.Empty(t, c.sink.notified(servicesNamespace))
	assert.Empty(t, c.sink.notified(""))

	spans.stop()
	c.checkStored(t, spans)

	notified := c.sink.notified(s.name)
	t.Log(notified)
	assert.Equal(t, 1, count(notified, "incident.opened"))
	assert.Equal(t, 1, count(notified, "plan.approval_required"))
	assert.Equal(t, []string{plan}, c.fixes(t, incident))
}

// installServices deploys the application of a scenario, and then the separate services.
func installServices(t *testing.T, o overlay, s scenario) *services {
	ctx, cancel := context.WithCancel(t.Context())
	c := &services{
		cluster:  &cluster{ctx: ctx, sink: newSink(t), token: rand.Text(), sendToken: rand.Text()},
		overlay:  o,
		followed: map[types.UID]bool{},
	}

	t.Cleanup(func() {
		cancel()
		c.loads.Wait()
		c.followers.Wait()
		shell(t, s.name, "kubectl delete namespace --ignore-not-found "+s.name+" "+servicesNamespace+"; kubectl delete persistentvolumes -l app=triflow-services", nil)
	})

	tlsDir := t.TempDir()
	c.tls = newCertificate(t, tlsDir)
	c.client = &http.Client{Transport: retryingTransport{t: t, next: &http.Transport{TLSClientConfig: c.tls}}}

	shell(t, s.name, "kubectl create namespace "+s.name+"; kubectl create namespace "+servicesNamespace, nil)
	c.deploy(t, s)
	shell(t, s.name, "kubectl create configmap triflow-certificate --from-file="+tlsDir+`/tls.crt
		kubectl patch deployment api web --patch-file=testdata/services/application.yaml
		`+awaitRollouts, nil)

	variables := fmt.Sprintf("overlay=%s send_token=%s operate_token=%s tls_dir=%s webhook_url=%s", o.path(), c.sendToken, c.token, tlsDir, c.sink.webhookURL)
	shell(t, servicesNamespace, variables+"; . testdata/services/install.sh", nil)
	c.awaitPods(t)

	c.url = "https://" + serviceAddress(t, servicesNamespace, "gateway")
	return c
}

// newCertificate writes tls.crt and tls.key to a directory, and returns the configuration of a client.
func newCertificate(t *testing.T, dir string) *tls.Config {
	shell(t, servicesNamespace, "cd "+dir+`
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=triflow -keyout tls.key -out tls.crt \
			-addext subjectAltName=DNS:triflow,DNS:ingestion,DNS:ingestion.`+servicesNamespace, nil)

	certificate, err := os.ReadFile(filepath.Join(dir, "tls.crt"))
	require.NoError(t, err)

	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(certificate))
	return &tls.Config{RootCAs: roots, ServerName: "triflow", MinVersion: tls.VersionTLS13}
}

// awaitPods waits until all pods are ready and none is terminating. It checks that no container has crashed.
func (c *services) awaitPods(t *testing.T) {
	const maxStartup = 3 * time.Minute

	var pods corev1.PodList
	for started := time.Now(); !c.isComplete(pods.Items) && c.wait(pollInterval); {
		if time.Since(started) > maxStartup {
			t.Fatal("pods are not ready:\n" + shell(t, servicesNamespace, "kubectl get pods; kubectl logs --prefix --tail=5 -l app.kubernetes.io/name || true", nil))
		}

		pods = corev1.PodList{}
		require.NoError(t, json.Unmarshal([]byte(shell(t, servicesNamespace, "kubectl get pods -o json", nil)), &pods))
	}

	for _, pod := range pods.Items {
		assert.Zero(t, pod.Status.ContainerStatuses[0].RestartCount, "restarts of %s", pod.Name)

		if !c.followed[pod.UID] {
			c.followed[pod.UID] = true
			c.followLog(t, pod.Name)
		}
	}
}

func (c *services) isComplete(pods []corev1.Pod) bool {
	for _, pod := range pods {
		containers := pod.Status.ContainerStatuses
		isReady := len(containers) > 0 && containers[0].Ready
		if !isReady || pod.DeletionTimestamp != nil {
			return false
		}
	}
	return len(pods) == c.overlay.pods
}

// followLog copies the log of a pod to the directory of the node, because it is deleted with the pod.
func (c *services) followLog(t *testing.T, pod string) {
	file, err := os.OpenFile(filepath.Join(os.Getenv("NODE_DIR"), "logs", c.overlay.discovery+"-"+pod+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(t, err)

	c.followers.Go(func() {
		cmd := exec.CommandContext(c.ctx, "kubectl", "-n", servicesNamespace, "logs", "--follow", pod)
		cmd.Stdout = file
		_ = cmd.Run() // it is killed at the end of the test

		assert.NoError(t, file.Close())
	})
}

// awaitPlan returns the incident of a scenario and the ID of its plan, once that has been announced.
func (c *services) awaitPlan(t *testing.T, s scenario) (*diagnosisv1.Incident, string) {
	injected := time.Now()
	for count(c.sink.notified(s.name), "plan.approval_required") == 0 && c.wait(pollInterval) {
		require.Less(t, time.Since(injected), observation, "no plan was announced: %s", c.sink.notified(s.name))
	}

	incidents := c.incidents(t, s.name)
	require.Empty(t, s.mismatch(incidents))
	t.Logf("plan after %.0f s: %s", time.Since(injected).Seconds(), incidents[0].GetTitle())

	plans := c.fixes(t, incidents[0])
	require.Len(t, plans, 1)
	return incidents[0], plans[0]
}

// fixes returns the IDs of the plans of an incident that change the cluster, in any state.
func (c *services) fixes(t *testing.T, i *diagnosisv1.Incident) (ids []string) {
	for _, plan := range c.plans(t, i) {
		if plan.GetSteps()[0].GetKind() != remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST {
			ids = append(ids, plan.GetId())
		}
	}
	return ids
}

// retryingTransport repeats a GET until it is available or canceled. A service with one replica is
// unavailable while its pod is replaced, and until its callers have discovered the new one.
type retryingTransport struct {
	t    *testing.T
	next http.RoundTripper
}

func (r retryingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method != http.MethodGet {
		return r.next.RoundTrip(request)
	}

	for {
		response, err := r.next.RoundTrip(request)
		if err == nil && response.StatusCode != http.StatusServiceUnavailable {
			return response, nil
		}

		if err == nil {
			_ = response.Body.Close()
			err = fmt.Errorf("status %s", response.Status)
		}
		r.t.Logf("GET %s: %v", request.URL.Path, err)

		if ctxtime.Sleep(request.Context(), pollInterval) != nil {
			return nil, err
		}
	}
}
