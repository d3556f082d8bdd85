package problem

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// fixture is a cluster with a node and the Deployment cart. In its YAML, @N is N seconds after the start.
type fixture struct {
	t       *testing.T
	state   *cluster.State
	tracker *Tracker
	second  int
	reports []kube.Problem
}

func at(second int) time.Time { return time.Date(2026, 1, 1, 0, 0, second, 0, time.UTC) }

const app = `containers: [{name: app, image: "cart:2", ports: [{name: http, containerPort: 8080}], resources: {requests: {cpu: "1"}, limits: {memory: 32Mi}},
	env: [{name: A, valueFrom: {configMapKeyRef: {name: settings, key: a}}}],
	readinessProbe: {httpGet: {path: /ready, port: 8081}}, livenessProbe: {httpGet: {path: /live, port: http}}}],
	volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: tls, secret: {secretName: tls}}]`

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, state: cluster.NewState(), tracker: NewTracker()}
	for _, kind := range append(cluster.WorkloadKinds(), "Service", "Ingress", "ConfigMap", "Node", "PersistentVolumeClaim", "ResourceQuota") {
		f.state.SetCurrent(cluster.Scope{Kind: kind}, true)
	}

	f.put(node(`"2"`, "True", ""), `Deployment {metadata: {name: cart}, spec: {template: {metadata: {labels: {app: cart}}, spec: {`+app+`}}}}`)
	return f
}

// put adds objects, each as a kind followed by YAML. An object's UID is its name.
func (f *fixture) put(objects ...string) {
	for _, text := range objects {
		kind, text, _ := strings.Cut(text, " ")
		text = regexp.MustCompile(`@-?\d+`).ReplaceAllStringFunc(text, func(s string) string {
			second, _ := strconv.Atoi(s[1:])
			return strconv.Quote(at(second).Format(time.RFC3339))
		})

		data, err := yaml.YAMLToJSON([]byte(text))
		require.NoError(f.t, err)

		o, err := object.Decode(kind, data)
		require.NoError(f.t, err)

		o.UID = o.Name
		f.state.Put(o)
	}
}

func (f *fixture) runUntil(second int) {
	for ; f.second <= second; f.second++ {
		f.reports = append(f.reports, f.tracker.Update(f.state, at(f.second))...)
	}
}

// history returns the changes of state of all problems.
func (f *fixture) history() (lines []string) {
	last := map[string]string{}
	for _, p := range f.reports {
		id := strings.TrimSpace(fmt.Sprint(p.Reason, " ", p.Object, " ", strings.TrimPrefix(p.Field, "spec.template.spec.")))
		state := "found"
		if p.Resolved {
			state = "resolved"
		} else if p.Established {
			state = "established"
		}

		if last[id] != state {
			lines = append(lines, fmt.Sprintf("%s: %s at %.0f", id, state, p.Time.Sub(at(0)).Seconds()))
		}

		last[id] = state
	}
	return lines
}

func node(cpu, ready, taints string) string {
	return `Node {metadata: {name: n1}, spec: {taints: [` + taints + `]}, status: {allocatable: {cpu: ` + cpu + `}, conditions: [{type: Ready, status: "` + ready + `"}]}}`
}

func cartPod(name, spec, status string) string {
	return `Pod {metadata: {name: ` + name + `, creationTimestamp: @0, labels: {app: cart, pod-template-hash: h},
		ownerReferences: [{kind: ReplicaSet, name: cart-h, controller: true}]}, spec: {` + spec + app + `}, status: {` + status + `}}`
}

func unready(status string) string {
	return cartPod("p", "", `phase: Pending, conditions: [{type: Ready, status: "False", lastTransitionTime: @0}], containerStatuses: [{name: app, `+status+`}]`)
}

func ready(name string) string {
	return cartPod(name, "", `conditions: [{type: Ready, status: "True", lastTransitionTime: @-95}], containerStatuses: [{name: app, ready: true, state: {running: {startedAt: @-100}}}]`)
}

func waiting(reason, message string) string {
	return unready(fmt.Sprintf("state: {waiting: {reason: %s, message: %q}}", reason, message))
}

func restarted(count, start int, end string) string {
	return unready(fmt.Sprintf("ready: true, restartCount: %d, state: {running: {startedAt: @%d}}, lastState: {terminated: {%s, startedAt: @%d, finishedAt: @%[2]d}}", count, start, end, start-20))
}

func pending(spec, message string) string {
	message = "0/1 nodes are available: " + message + ". no new claims to deallocate, preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling."
	return cartPod("p", spec, fmt.Sprintf(`conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, lastTransitionTime: @0, message: %q}]`, message))
}

func rejected(message string) string {
	return fmt.Sprintf(`ReplicaSet {metadata: {name: cart-h, ownerReferences: [{kind: Deployment, name: cart, controller: true}]}, spec: {replicas: 1},
		status: {conditions: [{type: ReplicaFailure, status: "True", message: %q}]}}`, `pods "cart-h-x" is forbidden: `+message)
}

func event(uid, reason, message string) string {
	return fmt.Sprintf(`Event {metadata: {name: %s}, type: Warning, reason: %[1]s, message: %q, lastTimestamp: @0, involvedObject: {uid: %s, fieldPath: "spec.containers{app}"}}`, reason, message, uid)
}

func service(app, port string) string {
	return `Service {metadata: {name: api}, spec: {selector: {app: ` + app + `}, ports: [{name: http, port: 80, targetPort: ` + port + `}]}}`
}

func ingress(backend string) string {
	return `Ingress {metadata: {name: web}, spec: {defaultBackend: {service: {name: ` + backend + `, port: {number: 80}}}}}`
}

func TestProblemsNameObjectAndField(t *testing.T) {
	const cart, container = " Deployment cart ", " Deployment cart containers[app]."

	running := unready("started: true, state: {running: {startedAt: @0}}")
	overQuota := rejected("exceeded quota: q, requested: pods=1, used: pods=2, limited: pods=2")
	quota := `ResourceQuota {metadata: {name: q}, spec: {hard: {pods: "2"}}, status: {used: {pods: "2"}}}`
	noKey := waiting("CreateContainerConfigError", "couldn't find key a in ConfigMap shop/settings")
	working := []string{ready("r"), service("cart", "8080"), ingress("api")}

	for name, tc := range map[string]struct {
		before, objects []string
		want            string
		// The problem is established at that second, or not in the first 50 if it is -1.
		found, established int
	}{
		"quota":             {objects: []string{overQuota, quota}, want: "exceeded_quota ResourceQuota q spec.hard.pods", established: 20},
		"quota in progress": {objects: []string{overQuota, quota, waiting("ContainerCreating", "")}, want: "exceeded_quota ResourceQuota q spec.hard.pods", established: -1},
		"raised quota":      {objects: []string{overQuota, strings.Replace(quota, "2", "3", 1)}},
		"service account": {
			objects: []string{rejected(`error looking up service account shop/cart: serviceaccount "cart" not found`)},
			want:    "missing_service_account" + cart + "serviceAccountName", established: 20,
		},
		"pod security": {
			objects: []string{rejected(`violates PodSecurity "baseline:latest": privileged (container "app" must not set securityContext.privileged=true)`)},
			want:    "rejected_pod" + container + "securityContext.privileged", established: 20,
		},
		"limit range": {
			objects: []string{rejected("maximum memory usage per Container is 16Mi, but limit is 32Mi")},
			want:    "rejected_pod" + container + "resources.limits.memory", established: 20,
		},
		"node selector": {
			objects: []string{pending("nodeSelector: {disk: ssd}, ", "1 node(s) didn't match Pod's node affinity/selector")},
			want:    "unschedulable" + cart + "nodeSelector", established: 30,
		},
		"autoscaled pool": {
			objects: []string{pending("nodeSelector: {disk: ssd}, ", "1 node(s) didn't match Pod's node affinity/selector"), event("p", "TriggeredScaleUp", "pod triggered scale-up")},
			want:    "unschedulable" + cart + "nodeSelector", established: -1,
		},
		"taint": {
			objects: []string{node(`"2"`, "True", "{key: gpu, effect: NoSchedule}"), pending("", "1 node(s) had untolerated taint {gpu: }")},
			want:    "unschedulable" + cart + "tolerations", established: 30,
		},
		"large request": {objects: []string{node("500m", "True", ""), pending("", "1 Insufficient cpu")}, want: "unschedulable" + container + "resources.requests.cpu", established: 30},
		"full node":     {objects: []string{pending("", "1 Insufficient cpu")}, want: "unschedulable" + container + "resources.requests.cpu", established: -1},
		"missing claim": {
			objects: []string{pending("", `persistentvolumeclaim "data" not found`)},
			want:    "unbound_claim" + cart + "volumes[data].persistentVolumeClaim.claimName", established: 20,
		},
		"storage class": {
			objects: []string{
				pending("", "pod has unbound immediate PersistentVolumeClaims"), `PersistentVolumeClaim {metadata: {name: data}, spec: {storageClassName: fast}}`,
				event("data", "ProvisioningFailed", `storageclass.storage.k8s.io "fast" not found`),
			},
			want: "unbound_claim PersistentVolumeClaim data spec.storageClassName", established: 20,
		},
		"unknown image":  {objects: []string{waiting("ErrImagePull", `rpc error: code = NotFound desc = failed to resolve reference "cart:2": not found`)}, want: "image_pull" + container + "image", established: 20},
		"throttled pull": {objects: []string{waiting("ErrImagePull", "pull QPS exceeded")}, want: "image_pull" + container + "image", established: -1},
		"missing key":    {objects: []string{noKey}, want: "missing_config" + container + "env[A].valueFrom.configMapKeyRef", established: 20},
		"restored key":   {objects: []string{noKey, `ConfigMap {metadata: {name: settings}, data: {a: x}}`}},
		"missing Secret": {
			objects: []string{waiting("ContainerCreating", ""), event("p", "FailedMount", `MountVolume.SetUp failed for volume "tls" : secret "tls" not found`)},
			want:    "missing_config" + cart + "volumes[tls].secret", established: 30,
		},
		"command": {
			objects: []string{unready(`state: {waiting: {reason: RunContainerError}}, lastState: {terminated: {reason: StartError, exitCode: 128, startedAt: "1970-01-01T00:00:00Z", finishedAt: @0}}`)},
			want:    "failed_start" + container + "command", established: 20,
		},
		"one restart":     {objects: []string{restarted(1, 0, "reason: Error, exitCode: 1")}, want: "crash_loop Deployment cart", established: -1},
		"rare restarts":   {objects: []string{strings.Replace(restarted(7, 0, "exitCode: 1"), "@-20", "@-90000", 1)}, want: "crash_loop Deployment cart", established: -1},
		"old restarts":    {objects: []string{restarted(7, -3600, "exitCode: 1")}},
		"node restart":    {objects: []string{restarted(2, 0, "reason: Unknown, exitCode: 255")}},
		"second OOM kill": {objects: []string{restarted(2, 0, "reason: OOMKilled, exitCode: 137")}, want: "oom_killed" + container + "resources.limits.memory"},
		"liveness path": {
			objects: []string{
				restarted(2, 0, "reason: Error, exitCode: 2"), event("p", "Killing", "Container app failed liveness probe, will be restarted"),
				event("p", "Unhealthy", "Liveness probe failed: HTTP probe failed with statuscode: 404"),
			},
			want: "failing_probe" + container + "livenessProbe.httpGet.path",
		},
		"readiness port": {
			objects: []string{
				strings.Replace(ready("r"), "8081", "8080", 1), running,
				event("p", "Unhealthy", `Readiness probe failed: Get "http://10.0.0.9:8081/ready": dial tcp 10.0.0.9:8081: connect: connection refused`),
			},
			want: "failing_probe" + container + "readinessProbe.httpGet.port", found: 15, established: 31,
		},
		"first start":     {objects: []string{running}, want: "failing_probe" + container + "readinessProbe", found: 30, established: -1},
		"terminating pod": {objects: []string{strings.Replace(noKey, "creationTimestamp", "deletionTimestamp", 1)}},
		"selector":        {before: working, objects: []string{service("carts", "8080")}, want: "no_matching_pods Service api spec.selector", established: 20},
		"unused Service":  {objects: []string{service("carts", "8080")}, want: "no_matching_pods Service api spec.selector", established: -1},
		"scaled to zero":  {objects: []string{service("cart", "8080")}},
		"target port":     {before: working, objects: []string{service("cart", "9090")}, want: "unserved_port Service api spec.ports[http].targetPort", established: 20},
		"undeclared port": {objects: []string{ready("r"), service("cart", "9090")}, want: "unserved_port Service api spec.ports[http].targetPort", established: -1},
		"backend":         {before: working, objects: []string{ingress("apy")}, want: "missing_backend Ingress web spec.defaultBackend.service.name", established: 20},
		"node":            {objects: []string{node(`"2"`, "Unknown", "")}, want: "node_not_ready Node n1", established: -1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.put(tc.before...)
			require.Empty(t, f.tracker.Update(f.state, at(-1)))

			f.put(tc.objects...)
			f.runUntil(50)

			var want []string
			if tc.want != "" && tc.found != tc.established {
				want = append(want, fmt.Sprintf("%s: found at %d", tc.want, tc.found))
			}
			if tc.want != "" && tc.established >= 0 {
				want = append(want, fmt.Sprintf("%s: established at %d", tc.want, tc.established))
			}
			require.Equal(t, want, f.history())
		})
	}
}

func TestCrashLoopIsOneProblemUntilPodIsReplaced(t *testing.T) {
	f := newFixture(t)
	for count := 1; count <= 5; count++ {
		f.put(restarted(count, f.second, "exitCode: 1"))
		f.runUntil(60*count - 1)
	}

	f.state.Delete(kube.Object{Kind: object.KindPod, Name: "p"})
	f.put(ready("r"))
	f.runUntil(400)

	const id = "crash_loop Deployment cart: "
	require.Equal(t, []string{id + "found at 0", id + "established at 60", id + "resolved at 314"}, f.history())

	for i, p := range f.reports[1:] {
		require.LessOrEqual(t, p.Time.Sub(f.reports[i].Time), kube.RepeatInterval)
		require.True(t, p.Since.Equal(at(0)))
	}
}

func TestProblemIsNotResolvedWhileItsResourceIsUnavailable(t *testing.T) {
	f := newFixture(t)
	f.put(service("carts", "8080"))
	f.runUntil(0)

	f.state.SetCurrent(cluster.Scope{Kind: object.KindPod}, false)
	f.put(waiting("InvalidImageName", ""))
	f.runUntil(100)
	require.Len(t, f.reports, 1)
}

func TestNodeIsAtFaultForATaintThatRepelsAWorkloadThatHasRun(t *testing.T) {
	f := newFixture(t)
	f.put(ready("old"), node(`"2"`, "True", "{key: gpu, value: a, effect: NoSchedule}"), pending("", "1 node(s) had untolerated taint(s)"))
	f.runUntil(30)

	require.Equal(t, []string{"unschedulable Node n1 spec.taints: found at 0", "unschedulable Node n1 spec.taints: established at 30"}, f.history())
	require.Equal(t, "No node can run the pod: 0/1 nodes are available: 1 node(s) had untolerated taint(s). The node n1 has the taint gpu=a:NoSchedule.",
		f.reports[0].Message)
}

func TestNewWorkloadMayCrashWhileItsDependenciesStart(t *testing.T) {
	for crashes, want := range map[int]bool{3: false, 4: true} {
		f := newFixture(t)
		f.put(`Deployment {metadata: {name: cart, creationTimestamp: @0}, spec: {template: {spec: {`+app+`}}}}`, restarted(crashes, 0, "exitCode: 1"))
		f.runUntil(30)

		require.Equal(t, want, f.reports[len(f.reports)-1].Established, crashes)
	}
}

// In Kubernetes 1.34.3, an evicted pod that exits with 0 is usually Succeeded, and only its event shows the eviction.
func TestEvictionsAreReadFromEvents(t *testing.T) {
	evicted := func(name string) string {
		return fmt.Sprintf(`Event {metadata: {name: %s}, type: Warning, reason: Evicted, lastTimestamp: @0, involvedObject: {kind: Pod, name: %[1]s, uid: %[1]s},
			message: 'Usage of EmptyDir volume "tmp" exceeds the limit "4Mi".'}`, name)
	}

	for want, objects := range map[string][]string{
		"Deployment cart": {
			`ReplicaSet {metadata: {name: cart-h, ownerReferences: [{kind: Deployment, name: cart, controller: true}]}, spec: {replicas: 1}}`,
			cartPod("a", "", "phase: Succeeded"), cartPod("b", "", "phase: Succeeded"), evicted("a"), evicted("b"),
		},
		"StatefulSet db": {`StatefulSet {metadata: {name: db}}`, evicted("db-0"), evicted("db-1"), evicted("db-backup-0")},
	} {
		f := newFixture(t)
		f.put(objects...)
		f.runUntil(400)

		id := "evicted " + want + " volumes[tmp].emptyDir.sizeLimit: "
		require.Equal(t, []string{id + "established at 0", id + "resolved at 303"}, f.history())
	}
}

func TestRejectionIsRelatedToItsPolicy(t *testing.T) {
	for message, want := range map[string]string{
		`admission webhook "images.example" denied the request: no`:     "[ValidatingWebhookConfiguration policy]",
		`ValidatingAdmissionPolicy 'a' with binding 'b' denied request`: "[ValidatingAdmissionPolicy a ValidatingAdmissionPolicyBinding b]",
		"maximum memory usage per Pod is 16Mi, but limit is 33554432":   "[LimitRange sizes]",
		"no PriorityClass with name high was found":                     "[PriorityClass high]",
		"failed quota: team: must specify limits.cpu for: app":          "[ResourceQuota team]",
	} {
		f := newFixture(t)
		f.put(rejected(message), `LimitRange {metadata: {name: sizes}}`, `ValidatingWebhookConfiguration {metadata: {name: policy}, webhooks: [{name: images.example}]}`)
		f.runUntil(0)

		require.Equal(t, want, fmt.Sprint(f.reports[0].Related))
	}
}

func TestUnreachableWebhookGetsTimeOnlyWhileAPodRemains(t *testing.T) {
	unreachable := rejected(`failed calling webhook "images.example"`)

	for want, objects := range map[string][]string{"20": {unreachable}, "120": {unreachable, ready("p")}} {
		f := newFixture(t)
		f.put(objects...)
		f.runUntil(130)

		require.Contains(t, f.history(), "rejected_pod Deployment cart: established at "+want)
	}
}

func TestPreemptionIsAProblemOfThePreemptor(t *testing.T) {
	f := newFixture(t)
	f.put(pending("", "1 Insufficient cpu"), `StatefulSet {metadata: {name: batch}}`,
		`Pod {metadata: {name: batch-0, ownerReferences: [{kind: StatefulSet, name: batch, controller: true}]}}`,
		`Event {metadata: {name: e}, reason: Preempted, message: Preempted by pod batch-0 on node n1, lastTimestamp: @0, involvedObject: {name: cart-h-x}}`)
	f.runUntil(0)

	require.Equal(t, []string{"unschedulable StatefulSet batch priorityClassName: found at 0"}, f.history())
	require.Equal(t, "cart", f.reports[0].Targets[0].Name)
}
