package kube

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	watched "github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/seal"
)

// grant binds an optional role of Triflow in the namespace, and waits until it applies to an object.
func (f *fixture) grant(role string, object ref) {
	f.t.Helper()

	kind := "RoleBinding"
	if object.Namespace == "" && object.Kind != "Namespace" {
		kind = "ClusterRoleBinding"
	}

	f.apply(fmt.Sprintf(`{apiVersion: rbac.authorization.k8s.io/v1, kind: %s, metadata: {name: %s-%s}, roleRef: {kind: ClusterRole, name: triflow-remediation-%[3]s},
  subjects: [{kind: ServiceAccount, namespace: triflow, name: triflow-remediation}]}`, kind, f.ref.Namespace, role))

	f.await(func() bool {
		_, err := f.cluster.findObject(f.t.Context(), addressOf(object))
		return err == nil
	})
}

func (f *fixture) object(kind, name string) ref { return ref{kind, f.ref.Namespace, name} }

func (f *fixture) remove(r ref) {
	f.t.Helper()
	require.NoError(f.t, resource(r).Delete(f.t.Context(), r.Name, metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationBackground)}))
	f.await(func() bool { return f.find(r) == nil })
}

// requireRevert plans, runs and undoes the revert of a change to an object.
func (f *fixture) requireRevert(r ref, title string, change func()) {
	f.t.Helper()

	good := f.find(r).state()
	f.implicate(r, "", change)
	bad := f.find(r).state()

	p := f.plan(revertKind)
	require.Contains(f.t, p.DryRun, title+" "+r.String())
	require.NotEmpty(f.t, p.ApprovalReason)
	require.Equal(f.t, bad, f.find(r).state(), "the dry run")
	require.NoError(f.t, p.check())

	p.run()
	require.NoError(f.t, p.apply(), "a repeated call")
	require.Equal(f.t, good, f.find(r).state())

	if p.Undoable {
		require.NoError(f.t, p.undo())
		require.NoError(f.t, p.undo(), "a repeated call")
		require.Equal(f.t, bad, f.find(r).state())
	}
}

const jobSpec = `{template: {spec: {restartPolicy: Never, containers: [{name: app, image: "export:1"}]}}}`

func TestIntegrationRevertsCreationUpdateAndDeletionOfEachKind(t *testing.T) {
	t.Parallel()

	for kind, tc := range map[string]struct{ body, patch, role string }{
		"NetworkPolicy": {body: "spec: {podSelector: {}, ingress: [{}]}", patch: "spec: {ingress: null}"},
		"Ingress":       {body: "spec: {defaultBackend: {service: {name: cart, port: {number: 80}}}}", patch: "spec: {defaultBackend: {service: {name: other}}}"},
		"HorizontalPodAutoscaler": {
			body: "spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: other}}", patch: "spec: {maxReplicas: 1}",
		},
		"PodDisruptionBudget": {body: "spec: {minAvailable: 1, selector: {}}", patch: "spec: {minAvailable: 100%}"},
		"CronJob":             {body: "spec: {schedule: '@daily', jobTemplate: {spec: " + jobSpec + "}}", patch: "spec: {schedule: '* * * * *'}"},
		"Job":                 {body: "spec: " + jobSpec, patch: "spec: {parallelism: 20}"},
		"ResourceQuota":       {body: "spec: {hard: {pods: '9'}}", patch: "spec: {hard: {pods: '5'}}", role: "admission"},
		"LimitRange":          {body: "spec: {limits: [{type: Container, default: {cpu: '1'}}]}", patch: "spec: {limits: [{type: Container, default: {cpu: 9m}}]}", role: "admission"},
		"ServiceAccount":      {body: "imagePullSecrets: [{name: registry}]", patch: "imagePullSecrets: null", role: "permissions"},
		"Role":                {body: "rules: [{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, update]}]", patch: "rules: []", role: "permissions"},
		"RoleBinding":         {body: "roleRef: {kind: ClusterRole, name: view}, subjects: [{kind: ServiceAccount, name: default}]", patch: "subjects: null", role: "permissions"},
	} {
		for _, keepsHistory := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, "/history=", keepsHistory), func(t *testing.T) {
				f := newFixture(t, kindDeployment)
				f.keepsHistory = keepsHistory
				f.deploy(v1)

				r := f.object(kind, "rules")
				if tc.role != "" {
					f.grant(tc.role, f.object(map[string]string{"admission": "LimitRange", "permissions": "Role"}[tc.role], "any"))
				}

				create := func() {
					f.apply(fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: rules}, %s}", addressOf(r).APIVersion, kind, tc.body))
				}

				f.requireRevert(r, "Remove", create)

				if f.find(r) == nil {
					create()
				}

				f.requireRevert(r, "Revert", func() { f.patchAs("ann", r, tc.patch) })
				f.requireRevert(r, "Restore", func() { f.remove(r) })
			})
		}
	}
}

func TestIntegrationSensitiveRevertNamesTheMissingRight(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)

	for right, manifest := range map[string]string{
		"admission":   "ResourceQuota, spec: {hard: {pods: '9'}}",
		"permissions": "ServiceAccount",
		"data":        "PersistentVolumeClaim, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}",
	} {
		kind, _, _ := strings.Cut(manifest, ",")

		f.implicate(f.object(kind, "new"), "deployer", func() { f.apply("{apiVersion: v1, metadata: {name: new}, kind: " + manifest + "}") })
		f.requireError(revertKind, action.ErrRefused, "remediation.rights."+right)
	}
}

func TestIntegrationRestoresCredentialsFromHistoryWithoutStoringThem(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.keepsHistory = true

	settings := f.object(kindConfigMap, "settings")
	manifest := `{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, labels: {team: shop}}, data: {CALLS: %s, DB_PASSWORD: hunter2hunter2}}`

	f.apply(fmt.Sprintf(manifest, "db"))
	f.deploy(readsSettings)

	e := f.implicate(settings, "", func() { f.remove(settings) })
	e.Revert.Manifest = ""
	e.Revert.Omitted = []string{"data.DB_PASSWORD"}

	p := f.plan(revertKind)
	require.Contains(t, p.changes(), "data.DB_PASSWORD:  -> "+watched.Mask)
	require.NotContains(t, p.String(), "hunter2")

	key := f.cluster.key
	f.cluster.key = seal.NewKey()
	require.ErrorIs(t, p.check(), action.ErrTargetChanged, "after a restart")

	f.cluster.key = key
	p.run()
	require.Equal(t, "hunter2hunter2", f.values(settings)["DB_PASSWORD"])
	require.Equal(t, "shop", f.find(settings).Labels["team"])

	// The previous manager owns the fields again.
	f.apply(fmt.Sprintf(manifest, "other"))

	f.remove(settings)

	e.Revert.ResourceVersion = "1"
	f.requireError(revertKind, action.ErrRefused, "data.DB_PASSWORD")
}

func TestIntegrationRestoresDeletedWorkloadAndService(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		f.keepsHistory = true
		f.deploy(v1)

		service := f.addService()
		f.requireRevert(service, "Restore", func() { f.remove(service) })

		f.grant("data", service)
		f.requireRevert(f.ref, "Restore", func() { f.remove(f.ref) })
	}, kindDeployment, kindStatefulSet, kindDaemonSet)
}

func TestIntegrationServiceThatExistsAgainAwaitsNewEvidence(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)

	service := f.addService()
	f.implicate(service, "", func() { f.remove(service) })
	f.apply(`{apiVersion: v1, kind: Service, metadata: {name: cart}, spec: {selector: {app: other}, ports: [{port: 80}]}}`)

	f.requireError(revertKind, action.ErrAwaitingEvidence, "has already been reverted")
}

func TestIntegrationRevertIsVoidAfterAnyEditOfItsObject(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)

	policy := f.object("NetworkPolicy", "deny")
	create := func() {
		f.apply(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}}}`)
	}

	f.implicate(policy, "deployer", create)

	for _, patch := range []string{"spec: {ingress: [{}]}", "metadata: {annotations: {note: keep}}"} {
		p := f.plan(revertKind)
		f.patchAs("bob", policy, patch)

		require.ErrorIs(t, p.check(), action.ErrTargetChanged)
		require.ErrorIs(t, p.apply(), action.ErrTargetChanged)
		require.NotNil(t, f.find(policy))
	}

	f.implicate(policy, "", func() { f.remove(policy) })
	p := f.plan(revertKind)
	create()
	require.ErrorIs(t, p.check(), action.ErrTargetChanged)
}

func TestIntegrationRevertReplacesRecreatedObject(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)

	class := ref{Kind: "PriorityClass", Name: f.ref.Namespace}
	create := func(value int) {
		f.apply(fmt.Sprintf(`{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: %s}, value: %d}`, class.Name, value))
	}

	// The binding applies to the other tests too, so its role has only this kind.
	f.apply(fmt.Sprintf(`{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: triflow-remediation-classes},
  rules: [{apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [%s]}]}`, "get, list, create, delete, patch"))
	f.grant("classes", class)
	create(1000)

	f.requireRevert(class, "Replace", func() {
		f.remove(class)
		create(1)
	})

	// Both the deletion and the creation can lose their response.
	f.implicate(class, "deployer", func() {
		f.remove(class)
		create(2)
	})

	p := f.plan(revertKind)
	f.transport.lossy = true
	require.ErrorContains(t, p.apply(), errLost.Error())
	require.Nil(t, f.find(class))

	f.transport.lossy = false
	p.run()
	require.InDelta(t, 1, f.find(class).raw["value"], 0)

	_, err := f.cluster.findObject(tenant.NewContext(t.Context(), "other"), addressOf(class))
	require.ErrorContains(t, err, "only plans of the tenant default")
}

func TestIntegrationRevertsDaemonSetWithoutPods(t *testing.T) {
	f := newFixture(t, kindDaemonSet)
	f.deploy(v1)
	f.implicate(f.ref, "deployer", func() { f.deploy(release{version: "1", podSpec: "nodeSelector: {disk: none}"}) })
	require.Zero(t, f.workload().replicas().desired)

	f.plan(revertKind).run()
	require.True(t, f.workload().allReady())
}

func TestIntegrationRevertKeepsLaterHarmlessEdit(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(release{version: "1", env: "{name: CALLS, value: db}"})
	f.implicate(f.ref, "deployer", func() { f.deploy(release{version: "1", env: "{name: CALLS, value: wrong}"}) })
	f.deploy(release{version: "2", env: "{name: CALLS, value: wrong}"})

	p := f.plan(revertKind)
	require.Equal(t, []string{"containers[app].env[CALLS].value: wrong -> db"}, p.changes())

	p.run()
	require.Equal(t, "cart:2", f.image())
}

func TestIntegrationRevertReplacesPodsThatKeepABadDefault(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)

	limits := f.object("LimitRange", "sizes")
	f.grant("admission", limits)
	f.implicate(limits, "deployer", func() {
		f.apply(`{apiVersion: v1, kind: LimitRange, metadata: {name: sizes}, spec: {limits: [{type: Container, default: {cpu: 5m}}]}}`)
	})

	hasLimit := func(p pod) bool {
		o := f.find(p.ref())
		return o != nil && text(items(o.raw, "spec", "containers")[0], "resources", "limits", "cpu") != ""
	}

	// Admission sees the new object only after some time.
	for !slices.ContainsFunc(f.pods(), hasLimit) {
		f.remove(f.pods()[0].ref())
		f.await(func() bool { return len(f.pods()) == 1 && f.workload().progress().Done })
	}

	p := f.plan(revertKind)
	require.Equal(t, fmt.Sprintf("Remove %s and restart %s", limits, f.ref), p.DryRun)

	p.run()
	f.await(func() bool { return !slices.ContainsFunc(f.pods(), hasLimit) })
}

func TestIntegrationRevertRestartsControllerThatWaitsForItsRetry(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)

	quota := f.object("ResourceQuota", "pods")
	f.grant("admission", quota)
	f.implicate(quota, "deployer", func() {
		f.apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: pods}, spec: {hard: {pods: "0"}}}`)
	})
	f.await(func() bool { return f.find(quota).raw["status"].(map[string]any)["used"] != nil })

	f.patch(f.ref, "spec: {replicas: 30}")
	f.await(func() bool { return findCondition(f.workload().Status.Conditions, "ReplicaFailure").Status == "True" })

	p := f.plan(revertKind)
	require.Equal(t, fmt.Sprintf("Remove %s and restart %s", quota, f.ref), p.DryRun)
	p.run()

	f.requireError(revertKind, action.ErrAwaitingEvidence, "already been reverted")
}

func TestIntegrationRevertKeepsObjectThatPodsRequire(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.grant("data", f.object(kindService, "any"))

	f.implicate(f.object(kindConfigMap, "settings"), "deployer", func() { f.addSettings() })
	f.deploy(readsSettings)

	f.await(func() bool {
		_, err := f.dryRun(revertKind)
		return err != nil && strings.Contains(err.Error(), "the revert removes ConfigMap settings")
	})
}

const annotatedIngress = `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web, annotations: {%s}},
  spec: {defaultBackend: {service: {name: cart, port: {number: 80}}}}}`

func TestIntegrationRevertsTheAnnotationsOfAnIngress(t *testing.T) {
	t.Parallel()

	const rewrite = "nginx.ingress.kubernetes.io/rewrite-target"

	for name, tc := range map[string]struct{ before, patch string }{
		"changed with the spec": {before: rewrite + ": /a", patch: "{metadata: {annotations: {" + rewrite + ": /b}}, spec: {defaultBackend: {service: {name: other}}}}"},
		"first annotation":      {patch: "metadata: {annotations: {" + rewrite + ": /b}}"},
		"last annotation":       {before: rewrite + ": /a", patch: "metadata: {annotations: null}"},
		"next to Helm's":        {before: rewrite + ": /a, meta.helm.sh/release-name: shop", patch: "metadata: {annotations: {" + rewrite + ": null}}"},
	} {
		for _, keepsHistory := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/history=", keepsHistory), func(t *testing.T) {
				f := newFixture(t, kindDeployment)
				f.keepsHistory = keepsHistory
				f.deploy(v1)
				f.apply(fmt.Sprintf(annotatedIngress, tc.before))

				r := f.object("Ingress", "web")
				good := f.find(r).Annotations
				f.implicate(r, "", func() { f.patchAs("ann", r, tc.patch) })
				bad := f.find(r).Annotations

				p := f.plan(revertKind)
				p.run()
				require.Equal(t, good, f.find(r).Annotations)

				require.NoError(t, p.undo())
				require.Equal(t, bad, f.find(r).Annotations)
			})
		}
	}
}

func TestStoredStepWithoutAnnotationsStillRecognizesItsIngress(t *testing.T) {
	spec := map[string]any{"ingressClassName": "nginx"}
	metadata := map[string]any{"name": "web", "annotations": map[string]any{"nginx.ingress.kubernetes.io/rewrite-target": "/"}}
	o := &liveObject{Kind: "Ingress", raw: map[string]any{"metadata": metadata, "spec": spec}}

	stored := objectSnapshot{After: digest(map[string]any{"spec": spec})}
	require.Equal(t, stored.After, stored.stateOf(o))
	require.NotEqual(t, stored.After, o.state())
}

func TestIntegrationFindsACustomResourceWithAnIrregularPlural(t *testing.T) {
	f := newFixture(t, kindDeployment)

	f.apply(`{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: gateways},
  rules: [{apiGroups: [mesh.example.com], resources: [gateways], verbs: [get, create]}]}`)
	f.apply(`{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: gateways}, roleRef: {kind: Role, name: gateways},
  subjects: [{kind: ServiceAccount, namespace: triflow, name: triflow-remediation}]}`)

	at := address{ref: f.object("Gateway", "edge"), APIVersion: "mesh.example.com/v1"}

	_, err := f.cluster.findObject(t.Context(), at)
	require.ErrorIs(t, err, action.ErrRefused, "an unknown kind is not a missing object")

	require.NoError(t, shared.Apply(t.Context(), "", `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: gateways.mesh.example.com},
  spec: {group: mesh.example.com, scope: Namespaced, names: {kind: Gateway, plural: gateways},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`))

	manifest := map[string]any{"apiVersion": at.APIVersion, "kind": at.Kind, "metadata": map[string]any{"name": at.Name}}

	f.await(func() bool {
		_, err := f.cluster.create(t.Context(), persist, at, manifest)
		return err == nil
	})

	found, err := f.cluster.findObject(t.Context(), at)
	require.NoError(t, err)
	require.Equal(t, at.ref, found.ref())
}

func TestCustomResourceOfTheKindNodeNeedsAnAllowedNamespace(t *testing.T) {
	c := &cluster{cfg: Config{Namespaces: []string{"shop"}, NodeTenants: []string{tenant.Default}}}

	err := c.authorize(t.Context(), address{ref: ref{Kind: kindNode, Namespace: "storage", Name: "a"}, APIVersion: "longhorn.io/v1beta2"})
	require.ErrorContains(t, err, `namespace "storage" is not in remediation.kube-namespaces`)
}

func TestRestoredAnnotationKeepsTheAnnotationsAddedSince(t *testing.T) {
	o := new(liveObject)
	require.NoError(t, o.UnmarshalJSON([]byte(`{"kind": "Ingress", "metadata": {"name": "web", "annotations": {"meta.helm.sh/release-name": "shop"}}}`)))

	manifest, err := applyPatch(o, []objectdiff.Operation{{Op: "add", Path: "/metadata/annotations", Value: map[string]any{"lb.example/timeout": "60"}}})
	require.NoError(t, err)
	require.Equal(t, "shop", text(manifest, "metadata", "annotations", "meta.helm.sh/release-name"))
	require.Equal(t, "60", text(manifest, "metadata", "annotations", "lb.example/timeout"))
}
