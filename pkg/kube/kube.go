// Package kube defines what the watcher reports about a Kubernetes cluster: the edits of objects, and the
// problems that they have. Both travel as OTLP log records, so that recordings replay them.
//
// The package does not access a cluster. Its values are not modified after they are built.
package kube

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Object identifies a Kubernetes object. Kind is as in the API, such as "Deployment".
type Object struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// String returns the kind and the name of o, such as "Service shop/cart".
func (o Object) String() string {
	if o.Namespace == "" {
		return o.Kind + " " + o.Name
	}
	return o.Kind + " " + o.Namespace + "/" + o.Name
}

// Target is a workload or a node that an edit or a problem concerns. A Service that selects no workload,
// and has not selected one before, is its own target.
type Target struct {
	Object
	// Services has the names of the Services that select the pods of a workload, or did before the edit.
	// Callers know the workload by these names.
	Services []string `json:"services,omitempty"`
	// Addresses has the cluster IPs and ports of those Services, such as "10.96.0.10:53".
	Addresses []string `json:"addresses,omitempty"`
	// AtStart is true if containers read the edited value only when they start, as from envFrom or a subPath.
	AtStart bool `json:"at_start,omitempty"`
	// Started is set if an edit is reported again because a container has started with it at that time, while or
	// after others ran without it.
	Started time.Time `json:"started,omitzero"`
	// Secrets has the names of the Secrets that the containers read. It is set for the operation Restarted.
	Secrets []string `json:"secrets,omitempty"`
	// Dependencies has the workloads behind the Services that the variables, arguments and ConfigMaps of a workload name.
	// It is set for the edits of those. A report has at most MaxDependencies.
	Dependencies []Target `json:"dependencies,omitempty"`
	// Joined is set for a new workload. It is the name of a Service that selects both its pods and those of another one.
	Joined string `json:"joined,omitempty"`
}

// HasHost reports whether a DNS name or an IP address leads to a Service of t. namespace is that of the client, or empty if
// it is unknown.
func (t Target) HasHost(host, namespace string) bool {
	for _, address := range t.Addresses {
		if parsed, err := netip.ParseAddrPort(address); err == nil && host == parsed.Addr().String() {
			return true
		}
	}

	service, ok := ServiceAt(host, cmp.Or(namespace, t.Namespace))
	return ok && service.Namespace == t.Namespace && slices.Contains(t.Services, service.Name)
}

// ServiceAt returns the Service that a DNS name would denote for a client in a namespace. It returns false if the name
// has another form.
func ServiceAt(host, namespace string) (Object, bool) {
	labels := strings.Split(host, ".")

	// The name of a pod may precede that of its Service.
	if i := slices.Index(labels, "svc"); i >= 2 {
		labels = labels[i-2 : i]
	}

	if len(labels) == 2 {
		namespace = labels[1]
	}
	return Object{Kind: "Service", Namespace: namespace, Name: labels[0]}, len(labels) <= 2
}

// ServesDNS reports whether a Service of t has the port of DNS, or is the one that Kubernetes defines for it.
func (t Target) ServesDNS() bool {
	isClusterDNS := t.Namespace == "kube-system" && slices.Contains(t.Services, "kube-dns")
	return isClusterDNS || slices.ContainsFunc(t.Addresses, func(address string) bool { return strings.HasSuffix(address, ":53") })
}

// Mask replaces a credential in a value.
const Mask = "xxxxx"

// UnknownValue is the previous value of a field that was edited before the watcher started.
const UnknownValue = "(unknown)"

// FieldChange is a changed leaf of an object, as returned by package objectdiff. An absent value is empty.
type FieldChange struct {
	Path string `json:"path"`
	// Line is set for a change of some lines of a file in a ConfigMap. Before and After then have those lines, with
	// their line breaks, and Line is the number of the first one in the new file, from 1. After is empty only if the new
	// file is. A file can have several such changes.
	Line   int    `json:"line,omitempty"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
	// Redacted is true if a value is masked or shortened. The two may then be equal.
	Redacted bool `json:"redacted,omitempty"`
}

var (
	// markerPath matches the labels and annotations with which tools record a version, a checksum or a restart.
	markerPath = regexp.MustCompile(`(?i)(^|\.)metadata\.(labels|annotations)\.(` +
		`helm\.sh/chart|chart|heritage|app\.kubernetes\.io/(version|managed-by)|rollme|` +
		`(meta\.helm\.sh|argocd\.argoproj\.io|\w+\.toolkit\.fluxcd\.io|reloader\.stakater\.com)/.*|.*(checksum|hash|sha256|restartedAt).*)$`)
	// reloaderPath matches the variables with which Reloader restarts the readers of a ConfigMap or a Secret.
	reloaderPath = regexp.MustCompile(`\.env\[STAKATER_\w+\]\.`)
)

// IsMarker reports whether f only records a version or a checksum, or requests a restart. Such a field follows from
// another change.
func (f FieldChange) IsMarker() bool {
	return markerPath.MatchString(f.Path) || reloaderPath.MatchString(f.Path)
}

// TemplatePath is the prefix of the paths in the pod template of a workload.
const TemplatePath = "spec.template."

// PodTemplatePath returns the prefix of the paths in the pod template of any kind. It is empty for a pod.
func PodTemplatePath(kind string) string {
	switch kind {
	case "Pod":
		return ""
	case "CronJob":
		return "spec.jobTemplate." + TemplatePath
	}
	return TemplatePath
}

// Operation is the way in which an object was edited.
type Operation string

// The operations.
const (
	Created Operation = "created"
	Updated Operation = "updated"
	Deleted Operation = "deleted"
	// Restarted is the start of a container that reads Secrets. The watcher does not read them, so this is the only
	// sign that their values may have changed.
	Restarted Operation = "restarted"
)

// Edit is one write to the desired state of an object. A rollout is one edit, that of its workload.
type Edit struct {
	Time time.Time `json:"time"`
	// Repeated is the time of the report if an earlier edit is reported again, because it takes effect or concerns a new
	// problem.
	Repeated  time.Time `json:"repeated,omitzero"`
	Object    Object    `json:"object"`
	Operation Operation `json:"operation"`
	// Fields is sorted by path, and has at most MaxFields elements. Omitted counts the others. A created or
	// deleted object has fields only if it is a ConfigMap, a NetworkPolicy, a ResourceQuota or a LimitRange.
	Fields  []FieldChange `json:"fields,omitempty"`
	Omitted int           `json:"omitted,omitempty"`
	// Manager is the field manager that made the edit, such as "helm", or empty if it is unknown.
	Manager string `json:"manager,omitempty"`
	// Targets has the workloads or nodes that the edit can affect, at most MaxTargets.
	Targets []Target `json:"targets,omitempty"`

	// Source is the deployment tool that manages the object, if any. Released is true if that tool made the edit.
	Source   Source `json:"source,omitzero"`
	Released bool   `json:"released,omitempty"`
	// Controller is the object whose controller made the edit, such as a custom resource or an autoscaler.
	Controller Object `json:"controller,omitzero"`
	// Replaces is the name of the ConfigMap that the targets read before they were edited to read Object. Fields then
	// compares the two.
	Replaces string `json:"replaces,omitempty"`
	// UndoneRevert is the time of an edit by RemediationManager whose values this edit has changed back.
	UndoneRevert time.Time `json:"undone_revert,omitzero"`
	// Revert is nil for the operation Restarted, and for an edit that precedes the watcher.
	Revert *Revert `json:"revert,omitempty"`
}

// RemediationManager is the field manager of the edits that remediation makes.
const RemediationManager = "triflow"

// ChangesTemplate reports whether e starts a rollout.
func (e Edit) ChangesTemplate() bool {
	return slices.ContainsFunc(e.Fields, func(f FieldChange) bool { return strings.HasPrefix(f.Path, TemplatePath) })
}

// RemovesReplicas reports whether e scales a workload down.
func (e Edit) RemovesReplicas() bool {
	for _, f := range e.Fields {
		if f.Path == "spec.replicas" {
			before, _ := strconv.Atoi(f.Before) // an absent value has no replicas to remove
			after, err := strconv.Atoi(f.After)

			return err == nil && after < before
		}
	}
	return false
}

// Reason is a type of problem.
type Reason string

// The reasons, by the stage at which pods or their traffic fail.
const (
	// Admission: the controller cannot create pods.
	ExceededQuota         Reason = "exceeded_quota"
	MissingServiceAccount Reason = "missing_service_account"
	RejectedPod           Reason = "rejected_pod" // by Pod Security, a LimitRange or a webhook

	// Scheduling.
	Unschedulable Reason = "unschedulable"
	UnboundClaim  Reason = "unbound_claim" // includes a claim that does not exist

	// Start-up.
	ImagePull     Reason = "image_pull"
	MissingConfig Reason = "missing_config" // a ConfigMap, a Secret, or a key of one
	FailedStart   Reason = "failed_start"   // the runtime cannot start the command
	CrashLoop     Reason = "crash_loop"     // includes init containers

	// Probes and limits.
	FailingProbe Reason = "failing_probe"
	OOMKilled    Reason = "oom_killed"
	Evicted      Reason = "evicted" // for exceeding a limit of ephemeral storage, or from a node under pressure

	// Routing.
	NoMatchingPods Reason = "no_matching_pods"
	UnservedPort   Reason = "unserved_port"
	MissingBackend Reason = "missing_backend" // of an Ingress

	NodeNotReady Reason = "node_not_ready"
)

// Problem is a defect of an object. The watcher reports it when it appears, changes or ends, and every
// RepeatInterval in between. Reason, Object and Field identify it.
type Problem struct {
	// Time is that of the report, and Since that of the first sign of the problem.
	Time  time.Time `json:"time"`
	Since time.Time `json:"since"`

	Reason Reason `json:"reason"`
	// Object and Field are what a user would edit to solve the problem. Field is a path as in FieldChange, or a
	// prefix of such paths. It is empty if no field stands out, as for a process that exits with an error.
	Object Object `json:"object"`
	Field  string `json:"field,omitempty"`
	// Related has the other objects whose edit can cause the problem, such as the ConfigMap that lacks a key.
	Related []Object `json:"related,omitempty"`
	// Message states the problem in one or two sentences, with the value of the field.
	Message string `json:"message"`

	// Targets has the workloads or nodes that have the problem, at most MaxTargets.
	Targets []Target `json:"targets,omitempty"`
	// Pods has the names of some of the affected pods, at most MaxTargets.
	Pods []string `json:"pods,omitempty"`

	// Established is true if the problem has lasted longer than a normal start or rollout explains. It then
	// opens an incident by itself. Otherwise it can only explain harmed requests.
	Established bool `json:"established,omitempty"`
	// AwaitsRetry is true if the policy that has rejected the pods was changed or removed since, and their controller has not
	// tried again. Its back-off can last more than 16 minutes.
	AwaitsRetry bool `json:"awaits_retry,omitempty"`
	// Resolved is true for the last report.
	Resolved bool `json:"resolved,omitempty"`
}

// RepeatInterval is the longest time between two reports of a problem.
const RepeatInterval = 15 * time.Second

// The limits of a report.
const (
	MaxFields, MaxTargets, MaxDependencies = 50, 50, 16
	// MaxValueBytes limits each value of a field, and the message of a problem.
	MaxValueBytes = 2048
)
