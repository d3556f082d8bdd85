package change

import (
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
)

// effect is the usual way in which a changed field harms requests. It orders suspects, and never clears one.
type effect int

const (
	// none is that of markers, of comments, of raised limits and of new objects that nothing has used before.
	none effect = iota
	// lifecycle is that of the fields that decide when and where pods run and receive traffic.
	lifecycle
	// access is that of roles, and of the Secrets that a new container has read.
	access
	// indirect is that of annotations, labels and policies, which other components may act on.
	indirect
	lessCPU
	lessMemory
	fewerReplicas
	noReplicas
	routing
	// behavior is that of variables, arguments, configuration files and unknown fields, which can cause any fault.
	behavior
	code
)

var (
	imageField = regexp.MustCompile(`[cC]ontainers\[[^]]+\]\.image$`)
	// limit matches a limit of a container, and the default of a LimitRange.
	limit = regexp.MustCompile(`(?:\.resources\.limits|^spec\.limits\[\d+\]\.default)\.(cpu|memory)$`)
	// podLifecycle matches the fields of a pod that its processes do not see.
	podLifecycle = regexp.MustCompile(`\]\.(resources|resizePolicy|\w+Probe|ports|lifecycle\.preStop|imagePullPolicy|terminationMessage\w+)\b|` +
		`^spec\.(nodeSelector|affinity|tolerations|topologySpread|priority|schedulerName|imagePullSecrets|terminationGrace)`)
	// placement and admission match the fields that the scheduler and the admission controllers test.
	placement       = regexp.MustCompile(`\.(nodeSelector|nodeName|affinity|tolerations|topologySpreadConstraints|resources\.requests|hostPort)\b`)
	admission       = regexp.MustCompile(`\.(securityContext|resources|host[A-Z]\w*|priorityClassName|runtimeClassName)\b`)
	containerPrefix = regexp.MustCompile(`^(spec\.template\.)?spec\.(initC|c)ontainers\[[^]]+\]\.|^spec\.template\.spec\.`)
	processInput    = regexp.MustCompile(`\.env\[[^]]+\]\.value$|\.(args|command)\b`)
	poolSize        = regexp.MustCompile(`(?i)pool|max.{0,8}conn|conn\w*.?(limit|max)`)
)

func effectOf(e kube.Edit, f kube.FieldChange) effect {
	isNew := e.Operation == kube.Created && (!e.ReplacesObject() || f.Path == "")

	switch kind := e.Object.Kind; {
	case f.IsMarker(), strings.Contains(f.Path, ".env[OTEL_RESOURCE_ATTRIBUTES]"):
		return none
	case f.Line > 0 && !f.Redacted && withoutComments(f.Before) == withoutComments(f.After):
		return none
	case e.Operation == kube.Deleted && isWorkload(e.Object):
		return noReplicas
	case kind == "Ingress", kind == "NetworkPolicy", kind == "Service" && !isNew:
		return routing
	case kind == "ConfigMap" && e.Operation == kube.Deleted:
		return indirect
	case kind == "ConfigMap":
		return behavior
	case kind == "MutatingWebhookConfiguration", kind == "LimitRange" && !limit.MatchString(f.Path):
		return indirect
	case isNew && kind != "LimitRange":
		return none
	case kind == "Secret", strings.HasSuffix(kind, "Role"), strings.HasSuffix(kind, "RoleBinding"):
		return access
	case kind == "Namespace", kind == "ServiceAccount", kind == "RuntimeClass":
		return indirect
	}
	return effectOfField(e.Object, f)
}

// effectOfField returns the effect of a field of a workload, a pod, a custom resource or a limit on them.
func effectOfField(o kube.Object, f kube.FieldChange) effect {
	_, inPod, isInPod := strings.Cut(f.Path, kube.TemplatePath)
	if o.Kind == "Pod" {
		inPod, isInPod = f.Path, true
	}

	resourceName := ""
	if m := limit.FindStringSubmatch(f.Path); m != nil {
		resourceName = m[1]
	}

	switch {
	case f.Path == "spec.replicas" && f.After == "0":
		return noReplicas
	case f.Path == "spec.replicas", f.Path == "spec.maxReplicas", f.Path == "spec.minReplicas":
		return ifLowered(f, fewerReplicas)
	case resourceName == "cpu":
		return ifLowered(f, lessCPU)
	case resourceName == "memory":
		return ifLowered(f, lessMemory)
	case strings.Contains(f.Path, ".resources.requests."):
		return ifLowered(f, lifecycle)
	case imageField.MatchString(f.Path):
		return code
	case isInPod && podLifecycle.MatchString(inPod), !isInPod && controlsPods(o):
		return lifecycle
	case isInPod && strings.HasPrefix(inPod, "metadata."), strings.HasSuffix(f.Path, objectdiff.OrderSuffix):
		return indirect
	}
	return behavior
}

// isProcessSetting reports whether only the processes of a pod read a field. It cannot then affect the admission, the
// scheduling or the routing of the pod.
func isProcessSetting(e kube.Edit, f kube.FieldChange) bool {
	isContent := e.Object.Kind == "ConfigMap" && e.Operation != kube.Deleted
	return isContent || effectOf(e, f) == none || imageField.MatchString(f.Path) || processInput.MatchString(f.Path)
}

// controlsPods reports whether o is a built-in object whose fields decide how many pods run, and where.
func controlsPods(o kube.Object) bool {
	return isWorkload(o) || slices.Contains([]string{
		"ReplicaSet", "Job", "CronJob", "HorizontalPodAutoscaler", "PodDisruptionBudget", "ResourceQuota", "PriorityClass", "Node",
		"PersistentVolumeClaim", "StorageClass",
	}, o.Kind)
}

// ifLowered returns e if a limit was added or lowered, and otherwise none.
func ifLowered(f kube.FieldChange, e effect) effect {
	after, err := resource.ParseQuantity(f.After)
	if err != nil {
		return none
	}
	if before, err := resource.ParseQuantity(f.Before); err == nil && before.Cmp(after) <= 0 {
		return none
	}
	return e
}

// fieldsOf returns the settings of e, or else its markers. An edit without fields has one without a path.
func fieldsOf(e kube.Edit) []kube.FieldChange {
	if settings := e.Settings(); len(settings) > 0 {
		return settings
	}
	if len(e.Fields) > 0 {
		return e.Fields
	}
	return []kube.FieldChange{{}}
}

// strongestEffect returns the last of the effects of the fields of e, in the order of their constants.
func strongestEffect(e kube.Edit) (strongest effect) {
	for _, f := range fieldsOf(e) {
		strongest = max(strongest, effectOf(e, f))
	}
	if e.Omitted > 0 && e.ChangesTemplate() {
		return max(strongest, behavior)
	}
	return strongest
}

func isWorkload(o kube.Object) bool {
	return o.Kind == "Deployment" || o.Kind == "StatefulSet" || o.Kind == "DaemonSet"
}

// isOutage reports whether a mechanism is one in which calls do not reach a running process.
func isOutage(mechanism knowledge.Kind) bool {
	return slices.Contains([]knowledge.Kind{
		knowledge.Unknown, knowledge.Down, knowledge.UnavailableDependency, knowledge.Queueing, knowledge.Memory,
		knowledge.DNSFailure, knowledge.FailingCheck, knowledge.CrashLoop, knowledge.ImagePull,
		knowledge.Unschedulable, knowledge.FailingProbe, knowledge.MissingReplicas, knowledge.NodeNotReady,
	}, mechanism)
}

// isDelay reports whether a mechanism is one in which requests or messages wait.
func isDelay(mechanism knowledge.Kind) bool {
	return slices.Contains([]knowledge.Kind{
		knowledge.Unknown, knowledge.CPU, knowledge.Memory, knowledge.SlowCode, knowledge.Queueing, knowledge.Overload,
		knowledge.SlowDependency, knowledge.ConsumerLag,
	}, mechanism)
}

// fit grades how well the usual effect of a field agrees with a fault. A greater value is better.
type fit int

const (
	// unusual means that the field seldom leads to such a fault.
	unusual fit = iota
	// remote means that it can do so through another component, such as the scheduler or a proxy.
	remote
	plausible
	// typical means that such faults usually follow from this kind of field, and edited that it is also known to have changed.
	typical
	edited
)

// fitOf returns the fit of a field to the fault of the cause. The edits of the cause itself rank before those of a workload
// that can only harm it from outside.
func (a *analysis) fitOf(e *evidence.Edit, f kube.FieldChange, r relation) fit {
	mechanism := a.cause.Mechanism

	switch {
	case r == competing && addsLoad(e, f):
		return remote
	case r == migrating && addsLoad(e, f):
		return plausible
	case r == competing, r == migrating:
		return unusual
	case r == own && a.hasErrors("connection_limit") && addsLoad(e, f):
		return typical
	case r == addressed && effectOf(e.Edit, f) >= behavior && a.isRejectedOnTheWay():
		return max(typical, a.fitTo(mechanism, e, f))
	case r == preceding:
		return min(remote, a.fitTo(mechanism, e, f))
	case e.Workload.Target.Joined != "" && a.cause.Kind != knowledge.BadDeploy: // otherwise it is a canary
		return remote
	case r == addressed && fact.IsUnprocessed(a.cause.ErrorText):
		// A service without spans for its calls reports the outage of a dependency as its own error.
		mechanism = knowledge.Down
	}
	return a.fitTo(mechanism, e, f)
}

// fitTo returns the fit of a field to a mechanism in its own workload.
func (a *analysis) fitTo(mechanism knowledge.Kind, e *evidence.Edit, f kube.FieldChange) fit {
	waits := isDelay(mechanism) || fact.IsTimeout(a.cause.ErrorText)

	grade := func(isPlausible, isTypical bool) fit {
		switch {
		case isTypical:
			return edited
		case isPlausible:
			return plausible
		}
		return unusual
	}

	switch effectOf(e.Edit, f) {
	case none:
		return unusual
	case lifecycle:
		return min(remote, grade(isOutage(mechanism) || waits, false))
	case indirect:
		return remote
	case access:
		if e.Operation == kube.Restarted {
			return min(typical, grade(false, a.isDenied(e.Entity)))
		}
		return grade(false, a.isDenied(e.Entity))
	case lessCPU:
		return grade(waits || mechanism == knowledge.FailingProbe, mechanism == knowledge.CPU)
	case lessMemory:
		return grade(mechanism == knowledge.Down || mechanism == knowledge.CPU, mechanism == knowledge.Memory)
	case fewerReplicas:
		// An overloaded service may also reject requests. An autoscaler removes replicas all the time.
		return grade(waits || e.Controller == kube.Object{}, false)
	case noReplicas:
		return grade(mechanism == knowledge.ConsumerLag, isOutage(mechanism))
	case routing:
		return grade(isOutage(mechanism) && mechanism != knowledge.Memory, false)
	case behavior:
		isPoolSize := mechanism == knowledge.PoolExhaustion && poolSize.MatchString(f.Path+" "+f.After)
		return grade(true, isPoolSize || a.mayBeRefused(e, f) || a.hasErrorsOf(f))
	}
	return plausible
}

var (
	secretReference = regexp.MustCompile(`\.(secretKeyRef|secretRef|secret)\.`)
	// credentialURL matches a URL with a credential, and the first label of its host as a group.
	credentialURL = regexp.MustCompile(`://[^/\s]*@([\w-]+)`)
)

// mayBeRefused reports whether a field has a credential, and the calls that can have sent it are denied.
func (a *analysis) mayBeRefused(e *evidence.Edit, f kube.FieldChange) bool {
	isCredential := strings.Contains(f.Before+f.After, kube.Mask) || secretReference.MatchString(f.Path)
	if !isCredential || strings.Contains(f.Path, "OTEL_") || !a.isDenied(e.Entity) {
		return false
	}

	// The credential in a URL is sent only to its host.
	match, failed := credentialURL.FindStringSubmatch(f.After), a.sampleOf(e.Entity).failed
	if match == nil || count(failed, isCall) == 0 {
		return true
	}
	return count(failed, func(s *evidence.Span) bool { return tokensOf(hostOf(s))[match[1]] }) > 0
}

// podSettings has the fields of a pod whose wrong values lead to errors of their own.
var podSettings = []struct {
	field  *regexp.Regexp
	errors *wordmatch.Pattern
}{
	{regexp.MustCompile(`\.(readOnlyRootFilesystem|readOnly)$`), wordmatch.MustCompile(`(?i)\bEROFS\b|read-only file system`)},
	{regexp.MustCompile(`\.securityContext\.(runAs|fsGroup|capabilities|seccomp|privileged)`), wordmatch.MustCompile(`(?i)\b(EACCES|EPERM)\b|permission denied|not permitted`)},
	{regexp.MustCompile(`\.(volumeMounts|volumes|workingDir)\b`), wordmatch.MustCompile(`(?i)\bENOENT\b|no such file`)},
}

var resolverSetting = regexp.MustCompile(`\.spec\.(dnsPolicy|dnsConfig|hostAliases|hostNetwork)\b`)

// hasErrorsOf reports whether the errors of the cause are those to which a field of a pod leads.
func (a *analysis) hasErrorsOf(f kube.FieldChange) bool {
	for _, setting := range podSettings {
		if setting.field.MatchString(f.Path) && setting.errors.MatchString(a.errors) {
			return true
		}
	}
	return resolverSetting.MatchString(f.Path) && a.hasFailedLookups()
}

// shortPath omits the parts of a path that most fields of a pod have in common.
func shortPath(path string) string {
	return strings.TrimSuffix(containerPrefix.ReplaceAllString(path, ""), ".value")
}

// overlap reports whether two paths are equal or one is a part of the other.
func overlap(a, b string) bool {
	isWithin := func(inner, outer string) bool {
		rest, ok := strings.CutPrefix(inner, outer)
		return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
	}
	return a != "" && b != "" && (isWithin(a, b) || isWithin(b, a))
}
