package problem

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// provisioningTime is the time in which a volume is normally provisioned.
const provisioningTime = 30 * time.Second

var (
	insufficient = regexp.MustCompile(`Insufficient ([\w./-]*\w)`)
	// temporaryReason matches the reasons of the scheduler that end when pods or nodes come and go.
	temporaryReason = regexp.MustCompile(`Insufficient|Too many pods|were unschedulable|node\.kubernetes\.io/`)
)

func (e *evaluation) checkScheduling(p pod) {
	condition := p.Pod.Unschedulable
	message, _, _ := strings.Cut(condition.Message, " preemption:")
	message, _, _ = strings.Cut(message, " no new claims to deallocate") // Kubernetes 1.34 adds this for all pods
	if strings.Contains(strings.ToLower(message), "persistentvolumeclaim") || strings.Contains(message, "persistent volumes to bind") {
		e.checkClaims(p)
		return
	}

	field, isDefinite := e.unsatisfiedField(p, message)
	f := p.finding(kube.Unschedulable, field, condition.LastTransitionTime, "No node can run the pod: "+message)
	if field == "spec.nodeSelector" {
		f.Message = fmt.Sprintf("No available node has the labels %s: %s", formatLabels(p.Spec.NodeSelector), message)
	}

	if field == "spec.tolerations" && isDefinite {
		e.describeTaint(&f, p)
	}

	isAwaitingNode := p.Pod.NominatedNode != "" || e.ns.LastEvent(p.Object, "TriggeredScaleUp", "") != nil || e.ns.LastEvent(p.Object, "Nominated", "") != nil
	f.delay = capacityDelay
	if isDefinite && !isAwaitingNode {
		f.delay = schedulingDelay
	}

	if preemptor := e.preemptorOf(p); preemptor != nil {
		f.Object = preemptor.Object
		f.Field = kube.PodTemplatePath(preemptor.Kind) + "spec.priorityClassName"
		f.Message = fmt.Sprintf("A pod of %s has preempted one of %s. %s", preemptor.Object, p.workload.Object, f.Message)
	}

	e.addPod(f, p)
}

// preemptingPod matches the UID in the event of a preempted pod.
var preemptingPod = regexp.MustCompile(`^Preempted by (?:pod )?(\S+) on node`)

// preemptorOf returns the workload whose pod has taken the place of the predecessor of p, or nil.
func (e *evaluation) preemptorOf(p pod) *cluster.Workload {
	const maxReplacementDelay = time.Minute

	var uid string

	for _, o := range e.ns.All(object.KindEvent) {
		if o.Event.Reason != "Preempted" {
			continue
		}

		m := preemptingPod.FindStringSubmatch(o.Event.Message)
		isSibling := strings.HasPrefix(o.Event.Regarding.Name, p.Owner.Name+"-")

		if m != nil && isSibling && p.Created.Sub(o.Event.Last).Abs() <= maxReplacementDelay {
			uid = max(uid, m[1])
		}
	}

	if uid == "" {
		return nil
	}

	for _, other := range e.state.List(cluster.Scope{Kind: object.KindPod}) {
		if n := e.state.Namespace(other.Namespace); other.UID == uid {
			return n.Workload(n.WorkloadOf(other))
		}
	}
	return nil
}

// describeTaint adds a taint that repels p to f. If the workload of p has run before, the node is at fault.
func (e *evaluation) describeTaint(f *finding, p pod) {
	nodes := e.state.Nodes()
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[name]
		i := slices.IndexFunc(n.Node.Taints, func(t object.Taint) bool { return repels(t, p.Spec.Tolerations) })
		if i < 0 || !isSelected(p.Spec, n) || !isAffine(p.Spec, n) {
			continue
		}

		taint := n.Node.Taints[i]
		f.Message += fmt.Sprintf(" The node %s has the taint %s=%s:%s.", name, taint.Key, taint.Value, taint.Effect)

		if e.after.slowestStart[p.workload.Object] > 0 {
			f.Object = n.Object
			f.Field = "spec.taints"
		}
		return
	}
}

func isSelected(spec *object.PodSpec, node *object.Object) bool {
	return len(spec.NodeSelector) == 0 || cluster.Matches(spec.NodeSelector, node.Labels)
}

func isAffine(spec *object.PodSpec, node *object.Object) bool {
	return len(spec.NodeTerms) == 0 || slices.ContainsFunc(spec.NodeTerms, func(t object.NodeTerm) bool { return satisfies(node.Labels, t) })
}

// unsatisfiedField returns the constraint of a pod that excludes the last nodes, and whether it would
// do so if they were empty.
func (e *evaluation) unsatisfiedField(p pod, message string) (field string, isDefinite bool) {
	var nodes []*object.Object
	if e.isCurrent(object.KindNode) && len(e.state.Nodes()) > 0 {
		if nodes, field = eligibleNodes(p.Spec, e.state.Nodes()); len(nodes) == 0 {
			return field, true
		}
	}

	// The scheduler gives the first failed filter of each node, so later filters come first here.
	isStuck := !temporaryReason.MatchString(message) && !e.isProgressing(p.workload) && !isBatch(p.workload)
	switch {
	case strings.Contains(message, "pod anti-affinity rules"):
		return "spec.affinity.podAntiAffinity", isStuck
	case strings.Contains(message, "pod affinity rules"):
		return "spec.affinity.podAffinity", isStuck
	case strings.Contains(message, "topology spread constraints"):
		return "spec.topologySpreadConstraints", isStuck
	case insufficient.MatchString(message):
		return insufficientField(p.Spec, nodes, message)
	case strings.Contains(message, "free ports"):
		return hostPortField(p.Spec), isStuck
	case temporaryReason.MatchString(message):
		return "", false
	case strings.Contains(message, "affinity/selector") && len(p.Spec.NodeSelector) > 0:
		return "spec.nodeSelector", false
	case strings.Contains(message, "affinity/selector"):
		return "spec.affinity.nodeAffinity", false
	case strings.Contains(message, "untolerated taint"):
		return "spec.tolerations", false
	}
	return "", false
}

func hostPortField(spec *object.PodSpec) string {
	for _, c := range spec.Containers {
		if slices.ContainsFunc(c.Ports, func(p object.ContainerPort) bool { return p.HostPort != 0 }) {
			return c.Path() + ".ports"
		}
	}
	return ""
}

// eligibleNodes returns the nodes whose labels and lasting taints admit a pod. If there are none, field
// is the constraint that excludes the last one.
func eligibleNodes(spec *object.PodSpec, all map[string]*object.Object) (nodes []*object.Object, field string) {
	var selected, affine int
	for _, n := range all {
		if !isSelected(spec, n) {
			continue
		}

		selected++
		if !isAffine(spec, n) {
			continue
		}

		affine++
		if !slices.ContainsFunc(n.Node.Taints, func(t object.Taint) bool { return repels(t, spec.Tolerations) }) {
			nodes = append(nodes, n)
		}
	}

	switch {
	case selected == 0:
		return nil, "spec.nodeSelector"
	case affine == 0:
		return nil, "spec.affinity.nodeAffinity"
	}
	return nodes, "spec.tolerations"
}

func satisfies(labels map[string]string, term object.NodeTerm) bool {
	for _, r := range term.MatchExpressions {
		value, exists := labels[r.Key]
		isListed := exists && slices.Contains(r.Values, value)
		number, err := strconv.Atoi(value)
		bound, _ := strconv.Atoi(strings.Join(r.Values, ""))

		holds := map[string]bool{
			"In": isListed, "NotIn": !isListed, "Exists": exists, "DoesNotExist": !exists,
			"Gt": err == nil && number > bound, "Lt": err == nil && number < bound,
		}
		if !holds[r.Operator] {
			return false
		}
	}
	return true
}

func repels(taint object.Taint, tolerations []object.Toleration) bool {
	for _, t := range tolerations {
		hasKey := t.Key == "" || t.Key == taint.Key
		hasValue := t.Operator == "Exists" || t.Value == taint.Value
		hasEffect := t.Effect == "" || t.Effect == taint.Effect
		if hasKey && hasValue && hasEffect {
			return false
		}
	}
	return taint.Effect != "PreferNoSchedule" && !kube.IsTransientTaint(taint.Key)
}

// insufficientField returns the largest request for a resource that the message names. It prefers a
// resource of which no node has enough.
func insufficientField(spec *object.PodSpec, nodes []*object.Object, message string) (field string, exceedsAll bool) {
	for _, m := range insufficient.FindAllStringSubmatch(message, -1) {
		var total, largest resource.Quantity
		for _, c := range spec.Containers {
			request := c.Resources.Requests[m[1]]
			if !c.RunsOnce() {
				total.Add(request)
			}
			if request.Cmp(largest) > 0 {
				largest = request
				field = c.Path() + ".resources.requests." + m[1]
			}
		}

		hasRoom := func(n *object.Object) bool {
			allocatable := n.Node.Allocatable[m[1]]
			return total.Cmp(allocatable) <= 0 && largest.Cmp(allocatable) <= 0
		}
		if len(nodes) > 0 && !slices.ContainsFunc(nodes, hasRoom) {
			return field, true
		}
	}
	return field, false
}

func (e *evaluation) checkClaims(p pod) {
	condition := p.Pod.Unschedulable
	for _, r := range p.Spec.References {
		if r.Kind != object.KindClaim {
			continue
		}

		id := e.id(r.Kind, r.Name)
		f := p.finding(kube.UnboundClaim, r.Path, condition.LastTransitionTime, fmt.Sprintf("The claim %q does not exist.", r.Name))
		f.Related = []kube.Object{id}

		claim := e.state.Get(id)
		switch {
		case !e.isCurrent(object.KindClaim):
			if strings.Contains(condition.Message, strconv.Quote(r.Name)+" not found") {
				e.addPod(f, p)
			}
		case claim == nil:
			e.addPod(f, p)
		case !claim.Claim.Bound:
			e.checkUnboundClaim(p, claim, f)
		}
	}
}

func (e *evaluation) checkUnboundClaim(p pod, claim *object.Object, f finding) {
	f.Object = claim.Object
	f.Field = "spec.storageClassName"
	f.Related = []kube.Object{p.workload.Object}

	if class := claim.Claim.StorageClass; class != "" {
		f.Related = append(f.Related, kube.Object{Kind: object.KindStorageClass, Name: class})
	}

	f.Message = fmt.Sprintf("The claim %q of the storage class %q is not bound.", claim.Name, claim.Claim.StorageClass)
	f.basis = append(f.basis, object.KindClaim)

	cause := e.ns.LastEvent(claim, "ProvisioningFailed", `storageclass.storage.k8s.io "`+claim.Claim.StorageClass+`" not found`)
	if cause == nil {
		cause = e.ns.LastEvent(claim, "FailedBinding", "no storage class is set")
	}

	switch {
	case cause != nil:
		f.Message += " " + cause.Message
	case e.now.Sub(f.Since) < provisioningTime:
		return
	default:
		f.delay = capacityDelay
	}
	e.addPod(f, p)
}
