package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// nodeAddress is the address of the node for its pods. See node.sh.
	nodeAddress = "192.168.77.1"
	// requestsPerSecond is the mean rate of the load on each application.
	requestsPerSecond = 3
)

// cluster is the node with Triflow.
type cluster struct {
	ctx        context.Context
	url, token string
	sendToken  string
	client     *http.Client
	sink       *sink
	// loads has the goroutines that send requests. They end with ctx.
	loads sync.WaitGroup
}

// shell runs a script in which kubectl uses a namespace, and returns its output.
func shell(t *testing.T, namespace, script string, input []byte) string {
	t.Helper()

	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 5*time.Minute)
	defer cancel()

	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-ec", `kubectl() { command kubectl -n `+namespace+` "$@"; }; `+script)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	require.NoError(t, err, "%s\n%s", script, &stderr)
	return string(out)
}

// install installs the chart. Its plans may change the given namespaces, which it creates.
func install(t *testing.T, namespaces []string) *cluster {
	ctx, cancel := context.WithCancel(t.Context())
	c := &cluster{ctx: ctx, client: http.DefaultClient, sink: newSink(t)}

	t.Cleanup(func() {
		cancel()
		c.loads.Wait()
	})

	values, err := json.Marshal(map[string]any{
		"image": map[string]any{"repository": "triflow", "tag": "node"},
		// A CPU request is a scheduling weight. With more than the applications' 10m, Triflow would slow them down while it
		// analyzes many incidents. It still gets all the time that they leave.
		"resources":     map[string]any{"requests": map[string]string{"cpu": "2m"}},
		"remediation":   map[string]any{"namespaces": namespaces, "rights": map[string]bool{"admission": true, "permissions": true, "data": true, "cluster": true}},
		"networkPolicy": map[string]bool{"enabled": true},
		"env": map[string]string{
			"TRIFLOW_INGESTION_ROUTES":      "/etc/routes/routes.yaml",
			"TRIFLOW_NOTIFY_WEBHOOK":        c.sink.webhookURL + "#min-severity=info",
			"TRIFLOW_NOTIFY_WEBHOOK_SECRET": "the signatures are not checked by this test",

			// The scenarios together approve more plans than the default allows.
			"TRIFLOW_REMEDIATION_MAX_RUNS_PER_HOUR": "100",
		},
		"extraVolumes":      []any{map[string]any{"name": "routes", "configMap": map[string]string{"name": "routes"}}},
		"extraVolumeMounts": []any{map[string]string{"name": "routes", "mountPath": "/etc/routes"}},
	})
	require.NoError(t, err)

	shell(t, "triflow", fmt.Sprintf(`
		mkdir -p /var/lib/volume
		kubectl apply -f testdata/volume.yaml -f testdata/resources.yaml
		printf '{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "%%s"}}' triflow %s | kubectl apply -f -
		kubectl label namespace triflow pod-security.kubernetes.io/enforce=restricted
		kubectl create configmap routes --from-literal='routes.yaml=%s'
		helm install triflow ../../deploy/helm/triflow --namespace triflow --values -
		kubectl rollout status statefulset triflow --timeout=3m
		kubectl rollout status deployment --timeout=3m`, strings.Join(namespaces, " "), c.sink.routes()), values)

	c.url = "http://" + serviceAddress(t, "triflow", "triflow")
	c.token = token(t, "operate")
	c.sendToken = token(t, "send")

	t.Cleanup(func() { c.saveOutput(t) })
	return c
}

// serveEmptyRegistry serves an image registry without images at registryAddress.
func serveEmptyRegistry(t *testing.T) {
	listener, err := net.Listen("tcp", registryAddress)
	require.NoError(t, err)

	registry := &httptest.Server{Listener: listener, Config: &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.NotFoundHandler()}}
	registry.Start()
	t.Cleanup(registry.Close)
}

func token(t *testing.T, role string) string {
	return shell(t, "triflow", `kubectl get secret triflow-tokens -o 'jsonpath={.data.`+role+`\.token}' | base64 -d`, nil)
}

func serviceAddress(t *testing.T, namespace, service string) string {
	return shell(t, namespace, "kubectl get service "+service+" -o 'jsonpath={.spec.clusterIP}'", nil) + ":8080"
}

// saveOutput writes the logs and the usage of Triflow's pods to the directory of the node, and checks them for the credential.
func (c *cluster) saveOutput(t *testing.T) {
	logs := shell(t, "triflow", `for pod in $(kubectl get pods -o name); do kubectl logs --prefix "$pod"; done`, nil)
	require.NoError(t, os.WriteFile(filepath.Join(os.Getenv("NODE_DIR"), "logs", "triflow.log"), []byte(logs), 0o600))
	require.NotContains(t, logs, credential)

	t.Log("CPU seconds and peak memory:\n" + shell(t, "triflow", `for pid in $(pgrep -x triflow); do
		echo "$(ps -o cputimes=,etimes=,args= -p "$pid" | cut -c 1-50) $(grep VmHWM "/proc/$pid/status")"; done`, nil))
}

// deploy starts the application in a namespace, and returns when it is ready.
func (c *cluster) deploy(t *testing.T, s scenario) {
	// Later scenarios need the CPU and the pod capacity of the node.
	t.Cleanup(func() { shell(t, s.name, "kubectl delete namespace --wait=false --ignore-not-found "+s.name, nil) })

	require.NoError(t, os.WriteFile(s.valuesPath(), []byte("credential: "+credential+"\n"+s.values), 0o600))

	shell(t, s.name, "kubectl create secret generic triflow --from-file=token=/dev/stdin", []byte(c.sendToken))
	s.run(t, s.prepare+"\n"+cmp.Or(s.install, "render | kubectl apply -f -")+"\nkubectl rollout status deployment,statefulset,daemonset --timeout=3m")
}

func (s scenario) valuesPath() string { return filepath.Join(os.Getenv("NODE_DIR"), s.name+".yaml") }

// run runs a script that can use the functions of testdata/tools.sh.
func (s scenario) run(t *testing.T, script string) {
	t.Helper()
	shell(t, s.name, fmt.Sprintf("NAMESPACE=%s VALUES=%s; . testdata/tools.sh\n%s", s.name, s.valuesPath(), script), nil)
}

// load records when the requests to an application were harmed.
type load struct {
	// since is the time from which harm counts, and firstHarm that of the first failed or slow request after it.
	since, firstHarm atomic.Pointer[time.Time]
}

// startLoad sends requests at random times until the end of the test.
func (c *cluster) startLoad(t *testing.T, namespace string) *load {
	const slow = 200 * time.Millisecond

	l := &load{}
	address := "http://" + serviceAddress(t, namespace, "web") + "/order"
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{}}

	request := func() {
		start := time.Now()
		response, err := client.Get(address)
		if err == nil {
			_, _ = io.Copy(io.Discard, response.Body)
			_ = response.Body.Close()
		}

		isHarmed := err != nil || response.StatusCode != http.StatusOK || time.Since(start) > slow
		if isHarmed && l.since.Load() != nil {
			l.firstHarm.CompareAndSwap(nil, &start)
		}
	}

	c.loads.Go(func() {
		for c.wait(time.Duration(rand.ExpFloat64()/requestsPerSecond*float64(time.Second))) && t.Context().Err() == nil {
			c.loads.Go(request)
		}
	})
	return l
}

// wait waits for some time, and reports whether the test is still running.
func (c *cluster) wait(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-c.ctx.Done():
		return false
	}
}

// call calls the REST API. It sends a POST if body is not empty.
func (c *cluster) call(t *testing.T, path, body string, out proto.Message) {
	t.Helper()

	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()

	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}

	request, err := http.NewRequestWithContext(ctx, method, c.url+"/api/v1/"+path, strings.NewReader(body))
	require.NoError(t, err)
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")

	response, err := c.client.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode, "%s: %s", path, text)
	require.NotContains(t, string(text), credential)
	require.NoError(t, protojson.Unmarshal(text, out))
}

// incidents returns those that involve a service of a namespace.
func (c *cluster) incidents(t *testing.T, namespace string) (own []*diagnosisv1.Incident) {
	var all diagnosisv1.ListIncidentsResponse

	for _, service := range []string{"api", "web"} {
		c.call(t, "incidents?service="+url.QueryEscape(service+",namespace="+namespace), "", &all)

		for _, i := range all.GetIncidents() {
			if !slices.ContainsFunc(own, func(other *diagnosisv1.Incident) bool { return other.GetId() == i.GetId() }) {
				own = append(own, i)
			}
		}
	}
	return own
}
