package deploy

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

const root = "../.."

// manifests holds the resources of a kustomization. Decoding rejects unknown fields.
type manifests struct {
	pods     map[string]corev1.PodTemplateSpec // by workload name
	sets     map[string]appsv1.StatefulSet
	services map[string]corev1.Service
	budgets  map[string]policyv1.PodDisruptionBudget
	policies map[string]networkingv1.NetworkPolicy
	settings map[string]corev1.ConfigMap
}

func build(t *testing.T, base string) manifests {
	t.Helper()
	return render(t, filesys.MakeFsOnDisk(), filepath.Join(root, "deploy", "k8s", "base", base))
}

// buildWithComponent renders a base with a Kustomize component applied.
func buildWithComponent(t *testing.T, base, component string) manifests {
	t.Helper()

	files := filesys.MakeFsInMemory()
	require.NoError(t, fs.WalkDir(os.DirFS(filepath.Join(root, "deploy", "k8s")), ".", func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		return files.WriteFile("/"+p, []byte(read(t, filepath.Join("deploy", "k8s", p))))
	}))
	require.NoError(t, files.WriteFile("/mine/kustomization.yaml", []byte("resources: [../base/"+base+"]\ncomponents: [../"+component+"]\n")))
	return render(t, files, "/mine")
}

func render(t *testing.T, files filesys.FileSystem, path string) manifests {
	t.Helper()

	out, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(files, path)
	require.NoError(t, err)

	c := manifests{
		map[string]corev1.PodTemplateSpec{},
		map[string]appsv1.StatefulSet{},
		map[string]corev1.Service{},
		map[string]policyv1.PodDisruptionBudget{},
		map[string]networkingv1.NetworkPolicy{},
		map[string]corev1.ConfigMap{},
	}
	for _, r := range out.Resources() {
		text, err := r.AsYAML()
		require.NoError(t, err)

		switch kind, name := r.GetKind(), r.GetName(); kind {
		case "StatefulSet":
			s := decodeStrict[appsv1.StatefulSet](t, text)
			c.sets[name], c.pods[name] = s, s.Spec.Template
			require.True(t, selects(s.Spec.Selector, s.Spec.Template.Labels), "%s does not select its own pods", name)
		case "Deployment":
			d := decodeStrict[appsv1.Deployment](t, text)
			c.pods[name] = d.Spec.Template
			require.True(t, selects(d.Spec.Selector, d.Spec.Template.Labels), "%s does not select its own pods", name)
		case "Service":
			c.services[name] = decodeStrict[corev1.Service](t, text)
		case "PodDisruptionBudget":
			c.budgets[name] = decodeStrict[policyv1.PodDisruptionBudget](t, text)
		case "NetworkPolicy":
			c.policies[name] = decodeStrict[networkingv1.NetworkPolicy](t, text)
		case "ConfigMap":
			c.settings[name] = decodeStrict[corev1.ConfigMap](t, text)
		case "ServiceAccount", "ClusterRole", "ClusterRoleBinding": // TestIntegrationKubernetesAdmitsManifests validates them
		default:
			t.Errorf("%s %s: unexpected kind", kind, name)
		}
	}
	return c
}

func decodeStrict[T any](t *testing.T, text []byte) T {
	t.Helper()
	var v T
	require.NoError(t, yaml.UnmarshalStrict(text, &v), "%s", text)
	return v
}

func selects(s *metav1.LabelSelector, l map[string]string) bool {
	sel, err := metav1.LabelSelectorAsSelector(s)
	return err == nil && !sel.Empty() && sel.Matches(labels.Set(l))
}

func TestBaseWorkloads(t *testing.T) {
	microservices := build(t, "microservices")
	require.ElementsMatch(t, []string{
		"ingestion", "sampling", "assembly", "logs", "anomaly", "diagnosis", "remediation", "gateway",
	}, keys(microservices.pods))
	require.Equal(t, int32(3), *microservices.sets["sampling"].Spec.Replicas, "a quorum must survive the loss of one voter")

	for name, pod := range microservices.pods {
		require.Equal(t, name, pod.Spec.Containers[0].Args[0], "the command must match the workload name")
	}
}

func TestProductionReplicatesServices(t *testing.T) {
	b, c := compile(t), build(t, "../production")
	require.Len(t, c.pods, 8)
	require.Len(t, c.policies, 1)

	for name, pod := range c.pods {
		if set, ok := c.sets[name]; ok {
			require.Greater(t, *set.Spec.Replicas, int32(1), name)
		}
		require.True(t, selects(c.budgets[name].Spec.Selector, pod.Labels), "%s has no PodDisruptionBudget", name)
		require.True(t, selects(pod.Spec.TopologySpreadConstraints[0].LabelSelector, pod.Labels), "%s is not spread over nodes", name)
		checkPod(t, pod.Spec)
		var variables []string
		for _, v := range pod.Spec.Containers[0].Env {
			variables = append(variables, v.Name)
			require.Contains(t, b.help(name), "$"+v.Name)
		}
		require.Subset(t, variables, []string{"TRIFLOW_CLICKHOUSE", "TRIFLOW_REDIS", "TRIFLOW_INTERNAL_TLS_CA_FILE"}, name)
	}
}

// The services listen on the wildcard address, which neither Consul nor a lease can name.
func TestServicesAdvertiseTheirPodAddress(t *testing.T) {
	want := fieldVariable("TRIFLOW_ADVERTISE", "status.podIP")
	for _, base := range []string{"microservices", "../production"} {
		for name, set := range build(t, base).sets {
			require.Contains(t, set.Spec.Template.Spec.Containers[0].Env, want, name)
		}
	}
}

func fieldVariable(name, path string) corev1.EnvVar {
	return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
}

func TestDevOverlayProvidesStorage(t *testing.T) {
	c := build(t, "../dev")
	settings := c.settings[c.pods["assembly"].Spec.Containers[0].EnvFrom[0].ConfigMapRef.Name].Data
	for _, name := range []string{"clickhouse", "redis"} {
		service := c.services[name].Spec
		require.True(t, selects(&metav1.LabelSelector{MatchLabels: service.Selector}, c.pods[name].Labels), name)
		require.Contains(t, settings["TRIFLOW_"+strings.ToUpper(name)], fmt.Sprintf("//%s:%d", name, service.Ports[0].Port))
	}
}

func TestTLSAndTokensComeFromSecrets(t *testing.T) {
	b := compile(t)
	for _, c := range []struct {
		base, component string
		workloads       []string
	}{
		{"microservices", "secured", []string{"ingestion", "sampling", "gateway"}},
		{"microservices", "internal-tls", []string{"ingestion", "sampling", "assembly", "logs", "anomaly", "diagnosis", "remediation", "gateway"}},
	} {
		for name, pod := range buildWithComponent(t, c.base, c.component).pods {
			var given []string
			main := pod.Spec.Containers[0]
			for _, v := range main.Env {
				if strings.HasPrefix(v.Value, "/secrets/") {
					given = append(given, v.Name)
					require.Contains(t, b.help(main.Args[0]), "$"+v.Name)
					require.True(t, slices.ContainsFunc(main.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == filepath.Dir(v.Value) }))
				}
			}
			require.Equal(t, slices.Contains(c.workloads, name), len(given) == 3, "%s has %v", name, given)
			checkPod(t, pod.Spec)
		}
	}
}

// A service refuses to start with neither the secret nor certificates, and with both.
func TestServicesHaveOneInternalCredential(t *testing.T) {
	secret := corev1.EnvVar{Name: "TRIFLOW_INTERNAL_SECRET", ValueFrom: &corev1.EnvVarSource{
		SecretKeyRef: &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: "triflow-internal"}, Key: "secret"},
	}}

	for name, pod := range buildWithComponent(t, "microservices", "watcher").pods {
		if name == "watcher" {
			require.NotContains(t, pod.Spec.Containers[0].Env, secret, "the watcher only sends telemetry")
		} else {
			require.Contains(t, pod.Spec.Containers[0].Env, secret, name)
		}
	}

	for name, pod := range build(t, "../production").pods {
		for _, v := range pod.Spec.Containers[0].Env {
			require.NotEqual(t, secret.Name, v.Name, name)
		}
	}
}

func TestWatcherCanSendToSecuredServices(t *testing.T) {
	pod := buildWithComponent(t, "../production", "watcher-secured").pods["watcher"].Spec

	help := compile(t).help("watcher")
	variables := map[string]string{}
	for _, v := range pod.Containers[0].Env {
		require.Contains(t, help, "$"+v.Name)
		variables[v.Name] = v.Value
	}

	mounted := map[string]string{}
	for _, mount := range pod.Containers[0].VolumeMounts {
		mounted[mount.MountPath] = mount.Name
	}

	secrets := map[string]*corev1.SecretVolumeSource{}
	for _, volume := range pod.Volumes {
		secrets[volume.Name] = volume.Secret
	}

	require.Equal(t, "https://ingestion:4318", variables["TRIFLOW_WATCHER_ENDPOINT"])
	require.Contains(t, secrets, mounted[filepath.Dir(variables["TRIFLOW_WATCHER_TOKEN_FILE"])])

	certificate := secrets[mounted[filepath.Dir(variables["TRIFLOW_WATCHER_TLS_CA_FILE"])]]
	require.NotNil(t, certificate)
	require.Equal(t, []corev1.KeyToPath{{Key: "tls.crt", Path: "tls.crt"}}, certificate.Items, "the watcher must not get the private key")
}

func TestPodsAreRestrictedAndProbed(t *testing.T) {
	for name, pod := range build(t, "microservices").pods {
		t.Run(name, func(t *testing.T) { checkPod(t, pod.Spec) })
	}
}

// checkPod checks the restricted Pod Security Standard, resources, probes and the grace period.
func checkPod(t *testing.T, pod corev1.PodSpec) {
	require.True(t, *pod.SecurityContext.RunAsNonRoot)
	require.Equal(t, corev1.SeccompProfileTypeRuntimeDefault, pod.SecurityContext.SeccompProfile.Type)
	require.False(t, *pod.AutomountServiceAccountToken)
	require.Equal(t, int64(30), *pod.TerminationGracePeriodSeconds)
	require.Len(t, pod.Containers, 1)
	c := pod.Containers[0]
	require.True(t, *c.SecurityContext.ReadOnlyRootFilesystem)
	require.False(t, *c.SecurityContext.AllowPrivilegeEscalation)
	require.Equal(t, []corev1.Capability{"ALL"}, c.SecurityContext.Capabilities.Drop)
	require.False(t, c.Resources.Requests.Cpu().IsZero(), "cpu request")
	require.False(t, c.Resources.Requests.Memory().IsZero(), "memory request")
	require.False(t, c.Resources.Limits.Memory().IsZero(), "memory limit")

	names := map[string]bool{}
	for _, p := range c.Ports {
		require.Empty(t, validation.IsValidPortName(p.Name), p.Name)
		names[p.Name] = true
	}

	for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		require.NotNil(t, probe)
		require.True(t, names[probe.HTTPGet.Port.StrVal], "the probe's port %s is not open", probe.HTTPGet.Port.StrVal)
	}
	require.Equal(t, "/readyz", strings.TrimSuffix(c.ReadinessProbe.HTTPGet.Path, "?exclude=disk"))
	require.Equal(t, "/healthz", c.LivenessProbe.HTTPGet.Path)
}

func TestReferencesResolve(t *testing.T) {
	c := build(t, "microservices")
	for name, s := range c.services {
		require.True(t, anyPod(c, func(p corev1.PodTemplateSpec) bool {
			return selects(&metav1.LabelSelector{MatchLabels: s.Spec.Selector}, p.Labels) && !slices.ContainsFunc(s.Spec.Ports, func(want corev1.ServicePort) bool {
				return !hasPort(p, want.TargetPort.StrVal)
			})
		}), "service %s has no pod with its ports", name)
	}

	for name, b := range c.budgets {
		require.True(t, anyPod(c, func(p corev1.PodTemplateSpec) bool { return selects(b.Spec.Selector, p.Labels) }), "budget %s", name)
	}

	for name, n := range c.policies {
		for pod, p := range c.pods {
			require.True(t, selects(&n.Spec.PodSelector, p.Labels), "policy %s does not cover %s", name, pod)
		}
	}

	for name, set := range c.sets {
		require.Contains(t, c.services, set.Spec.ServiceName, name)
		require.Equal(t, set.Spec.VolumeClaimTemplates[0].Name, set.Spec.Template.Spec.Containers[0].VolumeMounts[0].Name)
	}

	for name, p := range c.pods {
		require.Contains(t, c.settings, p.Spec.Containers[0].EnvFrom[0].ConfigMapRef.Name, name)
	}
}

func TestManifestFlagsAndVariablesExist(t *testing.T) {
	b := compile(t)
	c := build(t, "microservices")
	var help strings.Builder
	for _, p := range c.pods {
		args := p.Spec.Containers[0].Args
		require.Empty(t, b.checkArgs(args), "%v", args)
		help.WriteString(b.help(args[0]))

		for _, v := range p.Spec.Containers[0].Env {
			require.Contains(t, b.help(args[0]), "$"+v.Name, "%s does not read this variable", args[0])
		}
	}

	for _, settings := range c.settings {
		for key := range settings.Data {
			require.Contains(t, help.String(), "$"+key, "no service reads this variable")
		}
	}
}

func TestPeersMatchServices(t *testing.T) {
	c := build(t, "microservices")
	settings := c.settings[c.pods["gateway"].Spec.Containers[0].EnvFrom[0].ConfigMapRef.Name].Data
	for _, peer := range strings.Split(settings["TRIFLOW_PEER"], ";") {
		name, target, _ := strings.Cut(peer, "=")
		host, port, _ := strings.Cut(strings.TrimPrefix(target, "dns:///"), ":")
		require.True(t, selects(&metav1.LabelSelector{MatchLabels: c.services[host].Spec.Selector}, c.pods[name].Labels), "pods of %s are not selected by Service %s", name, host)
		require.Equal(t, "None", c.services[host].Spec.ClusterIP, "Service %s must be headless", host)
		require.True(t, slices.ContainsFunc(c.services[host].Spec.Ports, func(p corev1.ServicePort) bool {
			return fmt.Sprint(p.Port) == port
		}), "%s has no port %s", host, port)
	}

	voters := strings.Split(settings["TRIFLOW_SAMPLING_VOTERS"], ";")
	require.Len(t, voters, int(*c.sets["sampling"].Spec.Replicas))

	for i, voter := range voters {
		pod := fmt.Sprintf("sampling-%d", i)
		require.Equal(t, fmt.Sprintf("%s=%s.%s:7420", pod, pod, c.sets["sampling"].Spec.ServiceName), voter)
	}
}

// Downstream services and attestation peers identify ingestion instances by name.
func TestIngestionInstancesHaveUniqueNames(t *testing.T) {
	c := build(t, "microservices")
	set := c.sets["ingestion"]
	require.Equal(t, "None", c.services[set.Spec.ServiceName].Spec.ClusterIP)
	require.Contains(t, set.Spec.Template.Spec.Containers[0].Env, fieldVariable("TRIFLOW_INGESTION_NAME", "metadata.name"))
}

// Ingestion partitions spans across all assembly replicas, which query each other.
func TestAssemblyReplicasCanReachEachOther(t *testing.T) {
	c := build(t, "microservices")
	require.Equal(t, "None", c.services["assembly"].Spec.ClusterIP, "the Service must resolve to every pod")
	require.False(t, c.services["assembly"].Spec.PublishNotReadyAddresses, "the Service must exclude unready pods")
	require.Len(t, c.sets["assembly"].Spec.VolumeClaimTemplates, 1, "each replica needs its own volume")
	pod := c.pods["assembly"].Labels
	for name, p := range c.policies {
		require.True(t, slices.ContainsFunc(p.Spec.Ingress, func(r networkingv1.NetworkPolicyIngressRule) bool {
			return len(r.Ports) == 0 && slices.ContainsFunc(r.From, func(from networkingv1.NetworkPolicyPeer) bool { return selects(from.PodSelector, pod) })
		}), "policy %s blocks traffic between assembly replicas", name)
	}
}

// The development overlay also runs ClickHouse and Redis, from the images of their vendors.
func TestManifestsNameOnlyBuiltImage(t *testing.T) {
	built := regexp.MustCompile(`(?m)^IMAGE +:= (\S+)$`).FindStringSubmatch(read(t, "Makefile"))[1]
	for _, base := range []string{"microservices", "../production"} {
		for name, pod := range build(t, base).pods {
			for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				require.Equal(t, built, c.Image, name)
			}
		}
	}
	require.Contains(t, read(t, "tilt/Tiltfile"), "custom_build(\n        '"+built+"',")
	require.Contains(t, read(t, "deploy/helm/triflow/values.yaml"), "\n  repository: \"\"\n", "make chart replaces this line")
}

func anyPod(c manifests, ok func(corev1.PodTemplateSpec) bool) bool {
	return slices.ContainsFunc(keys(c.pods), func(name string) bool { return ok(c.pods[name]) })
}

func hasPort(p corev1.PodTemplateSpec, port string) bool {
	return slices.ContainsFunc(p.Spec.Containers[0].Ports, func(c corev1.ContainerPort) bool { return c.Name == port })
}

func keys[V any](m map[string]V) []string {
	var names []string
	for name := range m {
		names = append(names, name)
	}
	return names
}
