package kube

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/internal/testing/kubetest"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

const (
	rollbackKind = remediationv1.ActionKind_ACTION_KIND_ROLLBACK
	restartKind  = remediationv1.ActionKind_ACTION_KIND_RESTART
	scaleKind    = remediationv1.ActionKind_ACTION_KIND_SCALE
	evictKind    = remediationv1.ActionKind_ACTION_KIND_EVICT_POD
	cordonKind   = remediationv1.ActionKind_ACTION_KIND_CORDON_NODE
)

// shared is the cluster of all integration tests. The first one starts it.
var shared struct {
	*kubetest.Cluster
	once       sync.Once
	err        error
	namespaces atomic.Int32
}

func TestMain(m *testing.M) {
	m.Run()
	if shared.Cluster != nil {
		shared.Close()
	}
}

// fixture is a namespace with a workload named cart, and the telemetry of its service.
type fixture struct {
	t         *testing.T
	ref       ref
	cluster   *cluster
	actions   action.Set
	request   action.Request
	entities  inventory
	transport *faultyTransport
	// keepsHistory makes reported edits refer to the history of the API server.
	keepsHistory bool
}

func newFixture(t *testing.T, kind string) *fixture {
	t.Helper()
	kubetest.RequirePrograms(t)
	t.Parallel()
	shared.once.Do(func() { shared.Cluster, shared.err = kubetest.Start(context.Background(), "../../../../..") })
	require.NoError(t, shared.err)
	f := &fixture{t: t, ref: ref{kind, fmt.Sprint("test-", shared.namespaces.Add(1)), "cart"}, entities: inventory{}}
	require.NoError(t, shared.AddNamespace(t.Context(), f.ref.Namespace))
	var err error
	f.actions, err = New(Config{Kubeconfig: shared.TriflowConfig, Namespaces: []string{f.ref.Namespace, "other/other"}}, f.entities)
	require.NoError(t, err)

	f.cluster = f.actions[evictKind].(evictAction).cluster
	f.transport = &faultyTransport{next: f.cluster.client.Client.Transport}
	f.cluster.client.Client.Transport = f.transport
	f.request = action.Request{
		Incident: &diagnosisv1.Incident{StartTime: timestamppb.New(time.Now().Add(10 * time.Minute))},
		Cause:    &diagnosisv1.Cause{Service: "cart", ServiceId: "cart", Version: "2"},
	}
	f.reportWorkload("", f.ref)
	return f
}

func forKinds(t *testing.T, test func(*testing.T, *fixture), kinds ...string) {
	t.Parallel()

	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) { test(t, newFixture(t, kind)) })
	}
}

var errLost = errors.New("response lost")

// faultyTransport counts writes and can drop their responses.
type faultyTransport struct {
	next        http.RoundTripper
	lossy       bool
	beforeWrite func()
	writes      int
}

func (ft *faultyTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodGet || req.URL.Query().Has("dryRun") {
		return ft.next.RoundTrip(req)
	}
	ft.writes++
	if ft.beforeWrite != nil {
		ft.beforeWrite()
	}

	resp, err := ft.next.RoundTrip(req)
	if err == nil && ft.lossy && resp.StatusCode < http.StatusMultipleChoices {
		resp.Body.Close()
		return nil, errLost
	}
	return resp, err
}

// ListEntities returns one entity per page.
func (inv inventory) ListEntities(_ context.Context, req *assemblyv1.ListEntitiesRequest, _ ...grpc.CallOption) (*assemblyv1.ListEntitiesResponse, error) {
	for _, id := range slices.Sorted(maps.Keys(inv)) {
		matchesKind := req.GetKind() == 0 || req.GetKind() == inv[id].GetKind()
		if id > req.GetPageToken() && matchesKind {
			return &assemblyv1.ListEntitiesResponse{Entities: []*assemblyv1.Entity{inv[id]}, NextPageToken: id}, nil
		}
	}
	return &assemblyv1.ListEntitiesResponse{}, nil
}

func (inv inventory) add(kind string, idPath []string, relations ...*assemblyv1.Relation) *assemblyv1.Relation {
	id := entity.FormatID(kind, idPath...)
	inv[id] = &assemblyv1.Entity{
		Id: id, Name: idPath[len(idPath)-1], Relations: relations, FirstSeenTime: timestamppb.Now(), LastSeenTime: timestamppb.Now(),
		Kind: assemblyv1.EntityKind(assemblyv1.EntityKind_value["ENTITY_KIND_"+strings.ToUpper(kind)]),
	}
	return &assemblyv1.Relation{EntityId: id}
}

func (f *fixture) reportWorkload(cluster string, r ref) {
	f.entities.add("workload", []string{cluster, r.Namespace, r.Kind, r.Name})
}

// reportPod adds an instance whose telemetry names its pod but not its workload, and returns its ID.
func (f *fixture) reportPod(p pod, version string) string {
	add, m := f.entities.add, p.Metadata
	container := add("container", []string{m.Namespace, m.Name, "app"}, add("pod", []string{m.Namespace, m.Name}, add("host", []string{p.Spec.NodeName})))
	add("instance", []string{"cart", "id-" + m.Name}, container, add("version", []string{"cart", version}))
	return "id-" + m.Name
}

// reportResource adds an instance whose telemetry names its cluster, pod and workload.
func (f *fixture) reportResource(cluster string, owner ref, podName, version string) {
	add := f.entities.add
	p := add("pod", []string{cluster, owner.Namespace, podName}, add("workload", []string{cluster, owner.Namespace, owner.Kind, owner.Name}))
	add("instance", []string{"cart", path.Join(cluster, owner.Namespace, podName)}, p, add("version", []string{"cart", version}))
}

// setReady sets the readiness of a pod, and waits for the workload's status.
func (f *fixture) setReady(p pod, ready bool) {
	f.t.Helper()
	label, want := unready, f.workload().replicas().ready-1
	if ready {
		label, want = kubetest.UnreadyLabel+": null", want+2
	}
	f.patch(p.ref(), "metadata: {labels: {"+label+"}}")
	f.await(func() bool { return f.workload().replicas().ready == want })
}

// blame confines the cause to the given pods.
func (f *fixture) blame(pods ...pod) {
	f.request.Cause.Instances = nil
	for _, p := range pods {
		f.request.Cause.Instances = append(f.request.Cause.Instances, f.reportPod(p, "2"))
	}
}

// release is a version of the workload. The other fields are YAML fragments.
type release struct{ version, env, labels, spec, podSpec string }

const unready = kubetest.UnreadyLabel + `: "true"`

func (f *fixture) apply(manifest string) {
	f.t.Helper()
	require.NoError(f.t, shared.Apply(f.t.Context(), f.ref.Namespace, manifest))
}

// deploy applies each release, and waits for its rollout unless its pods are not ready.
func (f *fixture) deploy(releases ...release) {
	f.t.Helper()

	for _, r := range releases {
		f.apply(fmt.Sprintf(`{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {
  selector: {matchLabels: {app: %[2]s}},
  template: {metadata: {labels: {app: %[2]s, %s}}, spec: {containers: [{name: app, image: "cart:%s", env: [%s]}], %s}}, %s}}`,
			f.ref.Kind, f.ref.Name, r.labels, r.version, r.env, r.podSpec, r.spec))
		f.await(func() bool {
			w := f.workload()
			if w.progress().Done {
				return true
			}
			return r.labels == unready && w.observed() && w.replicas().updated > 0
		})
	}
}

// command runs helm or kubectl as an administrator, and waits for the rollout unless its pods are not ready.
func (f *fixture) command(line string, args ...string) {
	f.t.Helper()

	words := slices.Concat(strings.Fields(line), args, []string{"--namespace", f.ref.Namespace})
	cmd := exec.CommandContext(f.t.Context(), testenv.Program(f.t, words[0]), words[1:]...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+shared.AdminConfig, "HOME="+f.t.TempDir())
	out, err := cmd.CombinedOutput()
	require.NoError(f.t, err, "%s", out)

	f.await(func() bool {
		w := f.workload()
		if _, isUnready := w.Spec.Template.metadata("labels")[kubetest.UnreadyLabel]; isUnready {
			return w.observed() && w.replicas().updated > 0
		}
		return w.progress().Done
	})
}

// upgrade releases testdata/chart with values, which is a YAML fragment.
func (f *fixture) upgrade(values string, flags ...string) {
	f.t.Helper()

	data, err := yaml.YAMLToJSON([]byte("{" + values + "}"))
	require.NoError(f.t, err)
	f.command("helm upgrade shop testdata/chart --install --reset-values", append(flags, "--set-json", string(data))...)
}

// advance moves the clock of the actions ahead of that of the cluster.
func (f *fixture) advance(d time.Duration) {
	f.cluster.now = func() time.Time { return time.Now().Add(d) }
}

// addressOf extends ref.address to the kinds that only the tests name.
func addressOf(r ref) address {
	versions := map[string]string{
		"ResourceQuota": "v1", "LimitRange": "v1", "Namespace": "v1", "Secret": "v1", "Job": "batch/v1", "CronJob": "batch/v1",
		"NetworkPolicy": "networking.k8s.io/v1", "Ingress": "networking.k8s.io/v1", "PodDisruptionBudget": "policy/v1",
		"Role": "rbac.authorization.k8s.io/v1", "RoleBinding": "rbac.authorization.k8s.io/v1", "ClusterRole": "rbac.authorization.k8s.io/v1",
		"PriorityClass": "scheduling.k8s.io/v1", "ValidatingWebhookConfiguration": "admissionregistration.k8s.io/v1",
	}
	return address{ref: r, APIVersion: cmp.Or(versions[r.Kind], r.address().APIVersion)}
}

func resource(r ref) dynamic.ResourceInterface {
	return shared.Resource(addressOf(r).APIVersion, r.Kind, r.Namespace)
}

// patch sends a merge patch in YAML as another client.
func (f *fixture) patch(r ref, patch string) {
	f.t.Helper()

	data, err := yaml.YAMLToJSON([]byte(patch))
	require.NoError(f.t, err)
	_, err = resource(r).Patch(f.t.Context(), r.Name, types.MergePatchType, data, metav1.PatchOptions{})
	require.NoError(f.t, err)
}

func (f *fixture) await(done func() bool) {
	f.t.Helper()
	require.NoError(f.t, wait.PollUntilContextTimeout(f.t.Context(), 100*time.Millisecond, time.Minute, true,
		func(context.Context) (bool, error) { return done(), nil }))
}

func (f *fixture) workload() *workload {
	f.t.Helper()

	w := new(workload)
	require.NoError(f.t, f.cluster.get(f.t.Context(), f.ref, w))
	return w
}

func (f *fixture) image() string { return f.workload().Spec.Template.images()[0] }

func (f *fixture) pods() []pod {
	f.t.Helper()
	pods, err := f.cluster.podsOf(f.t.Context(), f.workload())
	require.NoError(f.t, err)
	return filter(pods, func(p pod) bool { return !p.terminating() })
}

// dryRun adds one replica if kind is scaleKind.
func (f *fixture) dryRun(kind remediationv1.ActionKind) (*remediationv1.Step, error) {
	r := f.request
	if kind == scaleKind {
		r.Parameters = map[string]string{"add": "1"}
	}
	return f.actions[kind].DryRun(f.t.Context(), r)
}

func (f *fixture) requireError(kind remediationv1.ActionKind, want error, text string) {
	f.t.Helper()
	_, err := f.dryRun(kind)
	require.ErrorIs(f.t, err, want)
	require.ErrorContains(f.t, err, text)
}

// planned is a step of a plan.
type planned struct {
	*remediationv1.Step
	f    *fixture
	call action.Call
}

func (f *fixture) plan(kind remediationv1.ActionKind) planned {
	f.t.Helper()
	return planned{f: f, call: action.Call{Plan: &remediationv1.Remediation{Id: rand.Text(), SilenceOnly: f.request.SilenceOnly()}}}.then(kind)
}

// then appends a step to the plan.
func (p planned) then(kind remediationv1.ActionKind) planned {
	p.f.t.Helper()
	step, err := p.f.dryRun(kind)
	require.NoError(p.f.t, err)
	p.Step, p.call.Index = step, len(p.call.Plan.Steps)
	p.call.Plan.Steps = append(p.call.Plan.Steps, step)
	return p
}

func errorOf[T any](_ T, err error) error { return err }

func (p planned) check() error { return errorOf(p.f.actions[p.Kind].Check(p.f.t.Context(), p.call)) }

func (p planned) apply() error { return errorOf(p.f.actions[p.Kind].Apply(p.f.t.Context(), p.call)) }
func (p planned) undo() error  { return errorOf(p.f.actions[p.Kind].Undo(p.f.t.Context(), p.call)) }

func (p planned) progress() action.Progress {
	progress, err := p.f.actions[p.Kind].Progress(p.f.t.Context(), p.call)
	require.NoError(p.f.t, err)
	return progress
}

// run applies the step and waits until it has taken effect.
func (p planned) run() {
	p.f.t.Helper()
	require.NoError(p.f.t, p.apply())
	p.f.await(func() bool { return p.progress().Done })
}

// withLostResponses drops the response to every write. It requires that call fails the given number
// of times and then succeeds without another write.
func (f *fixture) withLostResponses(writes int, call func() error) {
	f.t.Helper()
	f.transport.lossy = true
	for range writes {
		require.ErrorContains(f.t, call(), errLost.Error())
	}

	f.transport.lossy, f.transport.writes = false, 0
	require.NoError(f.t, call())
	require.Zero(f.t, f.transport.writes)
}

func (p planned) changes() []string {
	var lines []string
	for _, c := range p.Diff {
		lines = append(lines, fmt.Sprintf("%s: %s -> %s", strings.TrimPrefix(c.Path, "spec.template.spec."), c.Before, c.After))
	}
	return lines
}

// radius returns the affected, total, ready and minimum ready replicas.
func (p planned) radius() []int32 {
	r := p.BlastRadius
	return []int32{r.AffectedReplicas, r.TotalReplicas, r.ReadyReplicas, r.MinReadyReplicas}
}
