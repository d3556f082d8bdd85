package kube

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/yaml"

	watched "github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const revertKind = remediationv1.ActionKind_ACTION_KIND_REVERT

var readsSettings = release{version: "1", env: "{name: CALLS, valueFrom: {configMapKeyRef: {name: settings, key: CALLS}}}"}

// patchAs sends a merge patch in YAML as a field manager.
func (f *fixture) patchAs(manager string, r ref, patch string, subresource ...string) {
	f.t.Helper()

	data, err := yaml.YAMLToJSON([]byte(patch))
	require.NoError(f.t, err)
	_, err = resource(r).Patch(f.t.Context(), r.Name, types.MergePatchType, data, metav1.PatchOptions{FieldManager: manager}, subresource...)
	require.NoError(f.t, err)
}

// find returns an object as an administrator sees it, or nil.
func (f *fixture) find(r ref) *liveObject {
	f.t.Helper()

	found, err := resource(r).Get(f.t.Context(), r.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}

	require.NoError(f.t, err)

	o := new(liveObject)
	require.NoError(f.t, json.Unmarshal(f.encode(found), o))
	return o
}

func (f *fixture) encode(value any) []byte {
	data, err := json.Marshal(value)
	require.NoError(f.t, err)
	return data
}

// values returns the spec or the data of an object.
func (f *fixture) values(r ref) map[string]any {
	raw := f.find(r).raw

	values, isSpec := raw["spec"].(map[string]any)
	if !isSpec {
		values, _ = raw["data"].(map[string]any)
	}
	return values
}

// implicate reports the effect of change on an object as the edit that caused the incident, as the watcher would. The API
// server no longer has the previous state, unless keepsHistory is set.
func (f *fixture) implicate(r ref, manager string, change func()) *diagnosisv1.Change {
	f.t.Helper()

	before := f.find(r)
	lastVersion := f.followWrites(r)

	change()

	after := f.find(r)
	object := &diagnosisv1.KubernetesObject{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name}
	workload := &diagnosisv1.KubernetesObject{Kind: f.ref.Kind, Namespace: f.ref.Namespace, Name: f.ref.Name}

	e := &diagnosisv1.Change{Implicated: true, Object: object, Operation: "created", Manager: manager, Time: timestamppb.Now()}
	e.Revert = &diagnosisv1.Revert{ApiVersion: addressOf(r).APIVersion, Workload: workload}

	if after != nil {
		e.Revert.Uid = string(after.UID)
	} else {
		e.Operation = "deleted"
	}

	switch {
	case before == nil:
	case after != nil && after.UID == before.UID:
		old, updated := watched.Desired(r.Kind, before.manifest()), watched.Desired(r.Kind, after.manifest())
		for _, d := range objectdiff.Diff("", old, updated) {
			e.Fields = append(e.Fields, &diagnosisv1.FieldChange{Path: d.Path[1:], Before: d.Before, After: d.After})
		}

		patch, _ := objectdiff.Patch(updated, old, isNever)
		e.Operation = "updated"
		e.Revert.Patch = string(f.encode(patch))
	default:
		e.Revert.Manifest = string(f.encode(before.manifest()))
	}

	if before != nil {
		e.Revert.ResourceVersion = lastVersion(e.GetOperation() != "updated")
	}

	f.request.Incident.Changes = []*diagnosisv1.Change{e}
	f.request.Cause.Object = object
	f.request.Cause.Version = ""
	return e
}

// followWrites returns a function that returns the resource version of the next deletion or update of an object.
func (f *fixture) followWrites(r ref) func(isDeletion bool) string {
	if !f.keepsHistory {
		return func(bool) string { return "1" }
	}

	options := metav1.ListOptions{FieldSelector: "metadata.name=" + r.Name}
	current, err := resource(r).List(f.t.Context(), options)
	require.NoError(f.t, err)

	options.ResourceVersion = current.GetResourceVersion()

	return func(isDeletion bool) string {
		writes, err := resource(r).Watch(f.t.Context(), options)
		require.NoError(f.t, err)

		defer writes.Stop()

		for write := range writes.ResultChan() {
			if !isDeletion || write.Type == watch.Deleted {
				return write.Object.(metav1.Object).GetResourceVersion()
			}
		}
		return ""
	}
}

func (f *fixture) edit(r ref, patch string) *diagnosisv1.Change {
	return f.implicate(r, "ann", func() { f.patchAs("ann", r, patch) })
}

func (f *fixture) addService() ref {
	f.apply(`{apiVersion: v1, kind: Service, metadata: {name: cart}, spec: {selector: {app: cart}, ports: [{name: http, port: 80, targetPort: 8080}]}}`)
	return ref{kindService, f.ref.Namespace, "cart"}
}

func (f *fixture) addSettings() ref {
	f.apply(`{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {CALLS: db, OTHER: private}}`)
	return ref{kindConfigMap, f.ref.Namespace, "settings"}
}

const crashLoop = "state: {waiting: {reason: CrashLoopBackOff}}"

func (f *fixture) setContainerStatus(p pod, status string) {
	f.patchAs("kubelet", p.ref(), "status: {containerStatuses: [{name: app, "+status+"}]}", "status")
}

func (p planned) requireChangedBy(manager string) {
	p.f.t.Helper()

	_, err := p.f.actions[p.Kind].Progress(p.f.t.Context(), p.call)
	require.ErrorIs(p.f.t, err, action.ErrTargetChanged)
	require.ErrorContains(p.f.t, err, manager)
}

func TestIntegrationRevertTemplateWithoutTelemetry(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		clear(f.entities)
		f.deploy(v1, release{version: "2", env: "{name: TOKEN, value: good}"})
		good := f.workload().Spec.Template

		e := f.implicate(f.ref, "deployer", func() { f.deploy(release{version: "2", env: "{name: TOKEN, value: bad}", labels: unready}) })
		bad := f.workload().Spec.Template
		e.Fields[1] = &diagnosisv1.FieldChange{Path: e.Fields[1].Path, Before: "xxxxx", After: "xxxxx", Redacted: true}

		p := f.plan(revertKind)
		require.True(t, p.BlastRadius.Stalled)
		require.Empty(t, p.ApprovalReason)
		require.NotContains(t, p.String(), "good")

		p.run()
		require.Equal(t, good, f.workload().Spec.Template)
		require.NoError(t, p.undo())
		require.Equal(t, bad, f.workload().Spec.Template)
	}, kindDeployment, kindStatefulSet, kindDaemonSet)
}

func TestIntegrationRevertTemplateRequiresReportedDiff(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1, v2)
	e := f.implicate(f.ref, "deployer", func() { f.deploy(v3) })

	e.Fields[0].Before = "cart:1"
	require.Equal(t, unconfirmedValues, f.plan(revertKind).ApprovalReason)

	e.Fields[0].Before = "cart:2"

	f.patch(f.ref, fmt.Sprintf("spec: {template: {metadata: {annotations: {%s: now}}}}", restartedAt))
	require.Contains(t, f.plan(revertKind).DryRun, "revision 2")

	f.deploy(release{version: "4"})
	f.requireError(revertKind, action.ErrRefused, "is not the reported edit")
}

func TestIntegrationRevertReplicas(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(release{version: "1", spec: "replicas: 2"})
	f.edit(f.ref, "spec: {replicas: 0}")

	p := f.plan(revertKind)
	require.Equal(t, []string{"spec.replicas: 0 -> 2"}, p.changes())
	require.NotEmpty(t, p.ApprovalReason)

	f.withLostResponses(2, p.apply)
	p.run()
	require.NoError(t, p.undo())
	require.Zero(t, f.workload().Spec.Replicas)
}

func TestIntegrationRevertService(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	service := f.addService()
	good := f.values(service)

	clear(f.entities)
	f.request.Cause.Service = "cart." + f.ref.Namespace + ".svc:80"

	for _, patch := range []string{
		"spec: {selector: {app: wrong, tier: web}}",
		"spec: {selector: null}",
		"spec: {ports: [{name: http, port: 81, targetPort: web, protocol: UDP}]}",
		"spec: {ports: [{name: web, port: 80, targetPort: 9090}]}",
		"spec: {ports: [{port: 80, targetPort: 8080}]}",
		"spec: {ports: [{name: extra, port: 81}, {name: http, port: 80, targetPort: 8080}], internalTrafficPolicy: Local}",
	} {
		f.edit(service, patch)
		bad := f.values(service)

		p := f.plan(revertKind)
		p.run()
		require.Equal(t, good, f.values(service), patch)
		require.NoError(t, p.undo())
		require.Equal(t, bad, f.values(service), patch)

		f.patch(service, "spec: {internalTrafficPolicy: Cluster, selector: {app: cart, tier: null}, ports: [{name: http, port: 80, targetPort: 8080}]}")
	}
}

func TestIntegrationRevertRefusesUnconfirmedEdits(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	f.ref.Name = "admin"
	f.deploy(v1)
	service := f.addService()

	for want, forge := range map[string]func(*diagnosisv1.Change){
		"matches no workload of service": func(e *diagnosisv1.Change) { e.Revert.Patch = strings.Replace(e.Revert.Patch, `"cart"`, `"admin"`, 1) },
		"does not have the values":       func(*diagnosisv1.Change) { f.patch(service, "spec: {selector: {app: later}}") },
		`field manager "helm"`:           func(e *diagnosisv1.Change) { e.Manager = "helm" },
		"made by a plan":                 func(e *diagnosisv1.Change) { e.Manager = watched.RemediationManager },
		"masked":                         func(e *diagnosisv1.Change) { e.Revert.Omitted = []string{"spec.selector.app"} },
		"not created at the time": func(e *diagnosisv1.Change) {
			e.Operation, e.Time = "created", timestamppb.New(time.Now().Add(time.Hour))
		},
		"was replaced":                    func(e *diagnosisv1.Change) { e.Revert.Uid = "other" },
		"does not read or change Secrets": func(e *diagnosisv1.Change) { e.Object.Kind = "secret" },
		"not reported from the namespace": func(e *diagnosisv1.Change) { e.Object.Namespace = "kube-system" },
		"changes its identity": func(e *diagnosisv1.Change) {
			e.Revert.Patch = `[{"op": "replace", "path": "/metadata/name", "value": "admin"}]`
		},
		"may have been changed again": func(e *diagnosisv1.Change) {
			e.Revert.Patch = `[{"op": "copy", "from": "/spec/type", "path": "/spec/selector/app"}]`
		},
		"has not reported how": func(e *diagnosisv1.Change) { e.Revert = nil },
	} {
		f.patch(service, "spec: {selector: {app: cart}}")
		forge(f.edit(service, "spec: {selector: {app: wrong}}"))
		f.requireError(revertKind, action.ErrRefused, want)
	}

	f.edit(f.addSettings(), "data: {CALLS: wrong}")
	f.requireError(revertKind, action.ErrRefused, "reads the changed keys")

	f.edit(f.ref, "spec: {replicas: 0}")
	f.requireError(revertKind, action.ErrRefused, "nothing confirms")

	f.request.Incident.Cluster = "staging"
	f.requireError(revertKind, action.ErrNotApplicable, `cluster "staging"`)
}

func TestIntegrationRevertConfigMapRestartsOnce(t *testing.T) {
	f := newFixture(t, kindDeployment)
	settings := f.addSettings()
	f.deploy(readsSettings)
	f.edit(settings, "data: {CALLS: null}")
	first := f.pods()[0].Metadata.UID

	p := f.plan(revertKind)
	require.Equal(t, "data.CALLS:  -> db", p.changes()[0])
	require.NotContains(t, p.String(), "private")

	// The ConfigMap and the workload are each written, and then released.
	f.withLostResponses(4, p.apply)
	p.run()
	require.Equal(t, map[string]any{"CALLS": "db", "OTHER": "private"}, f.values(settings))
	require.NotEqual(t, first, f.pods()[0].Metadata.UID)

	restarted := f.workload().Spec.Template
	f.withLostResponses(3, p.undo)
	require.Equal(t, map[string]any{"OTHER": "private"}, f.values(settings))
	require.NotEqual(t, restarted, f.workload().Spec.Template)
	require.ErrorIs(t, p.apply(), action.ErrTargetChanged, "a late retry")
}

func TestIntegrationRevertConfigMapEvictsCrashLoop(t *testing.T) {
	f := newFixture(t, kindDeployment)
	settings := f.addSettings()
	f.deploy(readsSettings)
	f.edit(settings, "data: {CALLS: wrong}")
	template, crashing := f.workload().Spec.Template, f.pods()[0]
	f.setContainerStatus(crashing, crashLoop)

	f.plan(revertKind).run()
	require.Equal(t, template, f.workload().Spec.Template)
	f.await(func() bool { return len(f.pods()) == 1 && f.pods()[0].Metadata.UID != crashing.Metadata.UID })
}

func TestConfigMapUsage(t *testing.T) {
	const mount = "containers: [{volumeMounts: [{name: v, %s}]}], volumes: [{name: v, %s}]"
	for spec, want := range map[string]usage{
		"initContainers: [{envFrom: [{configMapRef: {name: c}}]}]":                     readAtStart,
		"containers: [{env: [{valueFrom: {configMapKeyRef: {name: c, key: other}}}]}]": unused,
		fmt.Sprintf(mount, "subPath: k", "configMap: {name: c}"):                       readAtStart,
		fmt.Sprintf(mount, "", "projected: {sources: [{configMap: {name: c}}]}"):       mounted,
		fmt.Sprintf(mount, "", "configMap: {name: c, items: [{key: other}]}"):          unused,
	} {
		var template podTemplate
		require.NoError(t, yaml.Unmarshal([]byte("spec: {"+spec+"}"), &template))
		require.Equal(t, want, template.usageOf("c", []string{"k"}), spec)
	}
}

func TestIntegrationForeignChangeDuringRun(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	service := f.addService()

	for i, kind := range []remediationv1.ActionKind{evictKind, restartKind, scaleKind} {
		clear(f.entities)
		f.blame(f.pods()[0])
		p := f.plan(kind)
		p.run()
		f.patchAs("bob", f.ref, fmt.Sprintf("spec: {revisionHistoryLimit: %d}", 20+i))
		p.requireChangedBy("bob")
	}

	f.edit(service, "spec: {selector: {app: wrong}}")
	p := f.plan(revertKind)
	p.run()
	f.patchAs("bob", service, "spec: {sessionAffinity: ClientIP}")
	p.requireChangedBy("bob")
	require.ErrorIs(t, p.undo(), action.ErrTargetChanged)
}

func TestIntegrationAutoscalingIsNoForeignChange(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	f.apply(`{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: auto},
  spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: cart}}}`)

	p := f.plan(restartKind)
	p.run()
	f.patch(f.ref, "spec: {replicas: 2}")
	f.await(func() bool { return p.progress().Done })
}

func TestIntegrationUselessRestartIsRefused(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	only := f.pods()[0]

	killed := fmt.Sprintf("restartCount: 2, lastState: {terminated: {reason: OOMKilled, finishedAt: %q}}", time.Now().Format(time.RFC3339))
	for status, want := range map[string]string{
		crashLoop: "already restarting",
		killed:    "already restarting",
		"state: {waiting: {reason: ImagePullBackOff}}":           "cannot be pulled",
		"state: {waiting: {reason: CreateContainerConfigError}}": "cannot be configured",
	} {
		f.setContainerStatus(only, status)
		f.requireError(restartKind, action.ErrRefused, want)
		f.requireError(scaleKind, action.ErrRefused, want)
	}

	f.setContainerStatus(only, "restartCount: 1")
	f.request.Cause.Kind = down
	f.request.Cause.Evidence = []*diagnosisv1.Evidence{{FailureRatio: 1}}
	service := f.addService()
	f.plan(restartKind)

	f.request.Cause.ErrorText = "dial tcp: lookup cart on 10.96.0.10:53: server misbehaving"
	f.requireError(restartKind, action.ErrRefused, "fail in their DNS lookups")
	f.request.Cause.ErrorText = ""

	f.request.Cause.Cohort = &diagnosisv1.Cohort{Key: "customer.id", Value: "initech"}
	f.requireError(restartKind, action.ErrRefused, "customer.id=initech")
	f.request.Cause.Cohort = nil

	for _, patch := range []string{"spec: {selector: {app: wrong}}", "spec: {selector: {app: cart}, ports: [{port: 80, targetPort: web}]}"} {
		f.patch(service, patch)
		f.requireError(restartKind, action.ErrRefused, "has no endpoint")
	}

	f.request.Cause.Problem = "oom_killed"
	f.requireError(restartKind, action.ErrRefused, "oom_killed")
	f.edit(f.ref, "spec: {minReadySeconds: 1}")
	f.requireError(restartKind, action.ErrRefused, "the cause is an edit")
}

func TestIntegrationRevertPlanSurvivesRefinedDiagnosis(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	f.edit(f.addService(), "spec: {selector: {app: wrong}}")
	pf := newPlanFixture(f, "revert")
	p := pf.reconcile()
	require.Equal(t, remediationv1.Mode_MODE_APPROVAL, p.Mode, "the playbook is automatic")

	c := f.request.Cause
	c.Mechanism = down
	c.Confidence = 0.2
	c.Tied = true
	c.Instances = []string{"a"}
	require.NoError(t, errorOf(pf.Reconcile(t.Context(), "incident")))
	require.Equal(t, plan.Planned, pf.store.Get(tenant.Default, p.Id).State)

	f.request.Incident.Changes[0].Implicated = false
	require.ErrorContains(t, pf.Preflight(t.Context(), p), "the diagnosis has changed")
}

func TestIntegrationRejectedRevertIsNotOfferedAsRollback(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	f.implicate(f.ref, "deployer", func() { f.deploy(v2) })
	f.request.Cause.FaultType = "bad_deploy"
	f.request.Cause.Version = "2"

	pf := newPlanFixtureWith(f, "playbooks: [{name: boost-root-cause-sampling, disabled: true}]")
	p := pf.reconcile()
	require.Equal(t, "revert-faulty-edit", p.Playbook)
	require.NoError(t, errorOf(pf.Reject(p, "ann", "")))

	reason, err := pf.Reconcile(t.Context(), "incident")
	require.NoError(t, err)
	require.Contains(t, reason, "rollback-bad-deploy was skipped (plan "+p.Id+" for the same edit is rejected")
}

func TestIntegrationKnownProblemVoidsRestart(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	pf := newPlanFixture(f, "restart")
	p := pf.reconcile()

	f.request.Cause.Problem = "oom_killed"
	require.ErrorContains(t, pf.Preflight(t.Context(), p), "the diagnosis has changed")
}
