package change

import (
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/knowledge"
)

// effect is the way in which a changed field can harm requests.
type effect int

const (
	// none includes the fields that only decide whether pods start, because a problem then shows their fault.
	none effect = iota
	lessCPU
	lessMemory
	fewerReplicas
	noReplicas
	routing
	// behavior is that of variables, arguments and configuration files, which can cause any fault.
	behavior
	code
)

var (
	imageField  = regexp.MustCompile(`[cC]ontainers\[[^]]+\]\.image$`)
	cpuLimit    = regexp.MustCompile(`\.resources\.limits\.cpu$`)
	memoryLimit = regexp.MustCompile(`\.resources\.limits\.memory$`)
	// podLifecycle matches the fields of a pod that its processes do not see.
	podLifecycle = regexp.MustCompile(`\]\.(resources|\w+Probe|ports|lifecycle\.preStop|imagePullPolicy|terminationMessage\w+)\b|` +
		`^spec\.template\.spec\.(nodeSelector|affinity|tolerations|topologySpread|priority|schedulerName|imagePullSecrets|terminationGrace)`)
	// placement and admission match the fields that the scheduler and the admission controllers test.
	placement       = regexp.MustCompile(`\.(nodeSelector|nodeName|affinity|tolerations|topologySpreadConstraints|resources\.requests|hostPort)\b`)
	admission       = regexp.MustCompile(`\.(securityContext|resources|host[A-Z]\w*|priorityClassName|runtimeClassName)\b`)
	containerPrefix = regexp.MustCompile(`^spec\.template\.spec\.((initC|c)ontainers\[[^]]+\]\.)?`)
)

func effectOf(e kube.Edit, f kube.FieldChange) effect {
	switch o := e.Object; {
	case e.Operation == kube.Deleted && isWorkload(o):
		return noReplicas
	case e.Operation == kube.Created && o.Kind == "Service", e.Operation == kube.Deleted && o.Kind == "ConfigMap":
		return none
	case o.Kind == "Service", o.Kind == "Ingress", o.Kind == "NetworkPolicy":
		return routing
	case o.Kind == "ConfigMap":
		return behavior
	case f.Path == "spec.replicas" && f.After == "0":
		return noReplicas
	case f.Path == "spec.replicas", f.Path == "spec.maxReplicas":
		return ifLowered(f, fewerReplicas)
	case !strings.HasPrefix(f.Path, kube.TemplatePath+"spec."), strings.HasSuffix(f.Path, " (order)"):
		return none
	case imageField.MatchString(f.Path):
		return code
	case cpuLimit.MatchString(f.Path):
		return ifLowered(f, lessCPU)
	case memoryLimit.MatchString(f.Path):
		return ifLowered(f, lessMemory)
	case podLifecycle.MatchString(f.Path):
		return none
	}
	return behavior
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

// fieldsOf returns the fields of e, with the names of list items last. A created or deleted object may have only
// one field, without a path.
func fieldsOf(e kube.Edit) []kube.FieldChange {
	if len(e.Fields) == 0 {
		return []kube.FieldChange{{}}
	}

	var values, names []kube.FieldChange
	for _, f := range e.Fields {
		if isItemName(f) {
			names = append(names, f)
		} else {
			values = append(values, f)
		}
	}
	return append(values, names...)
}

// isItemName reports whether f is the name of an item that was added to a list or removed from it.
func isItemName(f kube.FieldChange) bool {
	return strings.HasSuffix(f.Path, "["+f.Before+f.After+"].name")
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

// canCause reports whether an effect can lead to a fault with the given mechanism.
func (e effect) canCause(mechanism knowledge.Kind) bool {
	switch e {
	case none:
		return false
	case lessCPU:
		return isDelay(mechanism) || mechanism == knowledge.FailingProbe
	case lessMemory:
		return mechanism == knowledge.Memory || mechanism == knowledge.Down || mechanism == knowledge.CPU
	case fewerReplicas:
		return isDelay(mechanism)
	case noReplicas:
		return isOutage(mechanism) || mechanism == knowledge.ConsumerLag
	case routing:
		return isOutage(mechanism) && mechanism != knowledge.Memory
	}
	return true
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

// word matches the names, hosts and long numbers in a value. Short ones occur in errors by chance.
var word = regexp.MustCompile(`[A-Za-z][\w.-]{2,}\w|\d{4,}`)

// isQuoted reports whether an error names the setting of f, or a word that only its new value has.
func isQuoted(f kube.FieldChange, errorText string) bool {
	const minNameBytes = 6

	name := strings.TrimPrefix(strings.Trim(strings.TrimPrefix(shortPath(f.Path), "env"), "[]"), "data.")
	if len(name) >= minNameBytes && strings.ContainsAny(name, "_.-") && strings.Contains(errorText, name) {
		return true
	}

	inError := word.FindAllString(errorText, -1)
	for _, w := range word.FindAllString(f.After, -1) {
		if w == kube.Mask || strings.Contains(f.Before, w) || !slices.Contains(inError, w) {
			continue
		}

		// A plain word, such as "error", may also be a part of the message.
		isPlain := !strings.ContainsAny(w, "0123456789_.-")
		if !isPlain || strings.Contains(errorText, `"`+w+`"`) || strings.Contains(errorText, "'"+w+"'") || strings.Contains(errorText, "lookup "+w) {
			return true
		}
	}
	return false
}
