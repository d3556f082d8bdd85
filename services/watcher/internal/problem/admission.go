package problem

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

var (
	exceededQuota  = regexp.MustCompile(`exceeded quota: (\S+), requested: (\S+), used`)
	unsetResource  = regexp.MustCompile(`must specify (?:(limits|requests)\.)?([\w-]+) for: ([\w-]+)`)
	limitRange     = regexp.MustCompile(`(maximum|minimum) (\S+) usage per Container`)
	missingAccount = regexp.MustCompile(`serviceaccount "([^"]+)" not found`)
	namedContainer = regexp.MustCompile(`containers? "([^"]+)"`)
	hostNamespace  = regexp.MustCompile(`(hostNetwork|hostPID|hostIPC)=true`)
	securityField  = regexp.MustCompile(`must (?:not )?set (securityContext\.\w+)`)
	namedQuota     = regexp.MustCompile(`failed quota: ([^\s:]+)`)
	namedWebhook   = regexp.MustCompile(`webhook "([^"]+)"`)
	namedPolicy    = regexp.MustCompile(`ValidatingAdmissionPolicy '([^']+)'(?: with binding '([^']+)')?`)
	namedClass     = regexp.MustCompile(`(PriorityClass) with name (\S+)|(RuntimeClass) "([^"]+)"`)
	byLimitRange   = regexp.MustCompile(`usage per (Container|Pod)|limit to request ratio|must be less than or equal to \w+ limit`)
	rejection      = regexp.MustCompile(`is forbidden|is invalid|denied|failed calling webhook`)
)

// checkAdmission finds the controllers of w that cannot create their pods.
func (e *evaluation) checkAdmission(w *cluster.Workload) {
	for _, c := range w.Controllers {
		message, since := e.creationFailure(w, c)
		if !rejection.MatchString(message) || strings.Contains(message, "being terminated") {
			continue
		}

		f := finding{delay: definiteDelay, basis: []string{c.Kind}}
		f.Problem = kube.Problem{Reason: kube.RejectedPod, Object: w.Object, Since: since, Message: "Pods cannot be created: " + message}
		template := kube.PodTemplatePath(w.Kind)

		if m := exceededQuota.FindStringSubmatch(message); m != nil {
			e.checkQuota(w, f, m[1], m[2])
			continue
		}

		f.Related = e.rejectingObjects(message)

		if m := missingAccount.FindStringSubmatch(message); m != nil {
			f.Reason = kube.MissingServiceAccount
			f.Field = template + "spec.serviceAccountName"
			f.Related = []kube.Object{e.id("ServiceAccount", m[1])}
			f.Message = fmt.Sprintf("Pods cannot be created, because the service account %q does not exist.", m[1])
		} else if field := rejectedField(w, message); field != "" {
			f.Field = template + field
		}

		f.Related, f.AwaitsRetry = e.followAttempt(c, message, f.Related)

		// The webhook may be restarting, or the quota controller may be behind. A workload without pods cannot wait for that.
		mayPass := strings.Contains(message, "failed calling webhook") || strings.Contains(message, "status unknown for quota")
		if mayPass && len(livePods([]*cluster.Workload{w})) > 0 {
			f.delay = registryDelay
		}

		e.add(f, w)
	}
}

// rejectingObjects returns the policies to which an error of admission refers.
func (e *evaluation) rejectingObjects(message string) (ids []kube.Object) {
	if m := namedQuota.FindStringSubmatch(message); m != nil {
		ids = append(ids, e.id(object.KindQuota, m[1]))
	}
	if m := namedClass.FindStringSubmatch(message); m != nil {
		ids = append(ids, kube.Object{Kind: m[1] + m[3], Name: m[2] + m[4]})
	}
	if m := namedPolicy.FindStringSubmatch(message); m != nil {
		ids = append(ids, kube.Object{Kind: object.KindAdmissionPolicy, Name: m[1]}, kube.Object{Kind: object.KindAdmissionBinding, Name: cmp.Or(m[2], m[1])})
	}
	if m := namedWebhook.FindStringSubmatch(message); m != nil {
		ids = append(ids, e.configurationsOf(m[1])...)
	}
	if strings.Contains(message, "violates PodSecurity") {
		ids = append(ids, kube.Object{Kind: object.KindNamespace, Name: e.ns.Name})
	}

	// These errors do not name their LimitRange.
	if byLimitRange.MatchString(message) {
		for _, name := range slices.Sorted(maps.Keys(e.ns.All(object.KindLimitRange))) {
			ids = append(ids, e.id(object.KindLimitRange, name))
		}
	}
	return union(nil, ids)
}

// configurationsOf returns the configurations that have a webhook with a name.
func (e *evaluation) configurationsOf(webhook string) (ids []kube.Object) {
	for _, kind := range []string{object.KindMutatingWebhooks, object.KindValidatingWebhooks} {
		all := e.state.Namespace("").All(kind)

		for _, name := range slices.Sorted(maps.Keys(all)) {
			if slices.ContainsFunc(all[name].Webhooks, func(w object.Webhook) bool { return w.Name == webhook }) {
				ids = append(ids, all[name].Object)
			}
		}
	}
	return ids
}

// creationFailure returns the error that keeps c from creating a pod, or "".
func (e *evaluation) creationFailure(w *cluster.Workload, c *object.Object) (message string, since time.Time) {
	if c.Kind == object.KindDeployment || c.Deleting || c.Controller.Current >= c.Controller.Wanted {
		return "", since
	}

	event := e.ns.LastEvent(c, "FailedCreate", "")
	if failure := c.Controller.Failure; c.Kind == object.KindReplicaSet {
		// The condition keeps its first message.
		if failure.IsTrue() && event != nil && event.Last.After(failure.LastTransitionTime) {
			return strings.TrimPrefix(event.Message, "Error creating: "), failure.LastTransitionTime
		}
		return failure.Message, failure.LastTransitionTime
	}
	if event == nil {
		return "", since
	}

	// Other controllers have no condition. A later pod shows that the event is obsolete.
	for _, p := range w.Pods {
		if p.Created.After(event.Last) {
			return "", since
		}
	}
	return strings.TrimPrefix(event.Message, "Error creating: "), event.First
}

// checkQuota adds f as a problem of a quota. It awaits a retry if the request, such as "pods=1,cpu=2", fits by now.
func (e *evaluation) checkQuota(w *cluster.Workload, f finding, name, requested string) {
	f.Reason = kube.ExceededQuota
	f.Object = e.id(object.KindQuota, name)
	f.Related = []kube.Object{w.Object}

	switch {
	case e.isProgressing(w):
		f.delay = never
	case isBatch(w):
		f.delay = capacityDelay // Jobs queue for a quota
	}

	var waiting []finding

	for request := range strings.SplitSeq(requested, ",") {
		key, amount, _ := strings.Cut(request, "=")
		f.Field = "spec.hard." + key

		if !e.isCurrent(object.KindQuota) || !fits(e.state.Get(f.Object), key, amount) {
			e.add(f, w)
			return
		}

		waiting = append(waiting, f)
	}

	// Only the finding with the field of an established problem has an effect.
	for _, f := range waiting {
		f.AwaitsRetry = true
		e.add(f, w)
	}
}

// fits reports whether a quota, which may be nil, has room for an amount of a resource.
func fits(quota *object.Object, key, amount string) bool {
	if quota == nil {
		return true
	}

	hard, isLimited := quota.Quota.Hard[key]
	total, err := resource.ParseQuantity(amount)
	total.Add(quota.Quota.Used[key])
	return !isLimited || err == nil && total.Cmp(hard) <= 0
}

// isProgressing reports whether a pod of w is starting or terminating, which may make room for another.
func (e *evaluation) isProgressing(w *cluster.Workload) bool {
	var minReady time.Duration
	if w.Template != nil && w.Template.Controller != nil {
		minReady = w.Template.Controller.MinReady
	}

	for _, p := range w.Pods {
		isStarting := p.Pod.Unschedulable == nil && !p.Pod.Ready && e.now.Sub(p.Created) < unknownStart
		isSettling := p.Pod.Ready && e.now.Sub(p.Pod.ReadyChanged) < minReady
		if !p.Pod.Finished() && (p.Deleting || isStarting || isSettling) {
			return true
		}
	}
	return false
}

func isBatch(w *cluster.Workload) bool {
	return w.Kind == object.KindJob || w.Kind == object.KindCronJob
}

// rejectedField returns the path in the pod that an error of admission names, or "".
func rejectedField(w *cluster.Workload, message string) string {
	if m := unsetResource.FindStringSubmatch(message); m != nil {
		return containerPath(w, m[3]) + ".resources." + cmp.Or(m[1], "requests") + "." + m[2]
	}
	if m := limitRange.FindStringSubmatch(message); m != nil {
		return limitRangeField(w, m[1], m[2], message)
	}
	if m := hostNamespace.FindStringSubmatch(message); m != nil {
		return "spec." + m[1]
	}
	if m, c := securityField.FindStringSubmatch(message), namedContainer.FindStringSubmatch(message); m != nil && c != nil {
		if len(securityField.FindAllString(message, 2)) > 1 {
			return containerPath(w, c[1]) + ".securityContext"
		}
		return containerPath(w, c[1]) + "." + m[1]
	}

	switch {
	case strings.Contains(message, "hostPath volumes"), strings.Contains(message, "restricted volume types"):
		return "spec.volumes"
	case strings.Contains(message, "no PriorityClass"):
		return "spec.priorityClassName"
	case strings.Contains(message, "RuntimeClass"):
		return "spec.runtimeClassName"
	}
	return ""
}

// limitRangeField finds the container by the amount in the message, which does not name it.
func limitRangeField(w *cluster.Workload, bound, name, message string) string {
	if w.Template == nil || w.Template.Spec == nil {
		return ""
	}

	for _, c := range w.Template.Spec.Containers {
		field, amount := "limit", c.Resources.Limits[name]
		if bound == "minimum" {
			field, amount = "request", c.Resources.Requests[name]
		}
		if strings.Contains(message, "but "+field+" is "+amount.String()) {
			return c.Path() + ".resources." + field + "s." + name
		}
	}
	return ""
}

func containerPath(w *cluster.Workload, name string) string {
	if w.Template != nil && w.Template.Spec != nil {
		for _, c := range w.Template.Spec.Containers {
			if c.Name == name {
				return c.Path()
			}
		}
	}
	return "spec.containers[" + name + "]"
}
