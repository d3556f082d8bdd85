// Package report converts alerts and their explanation to API messages.
package report

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/trace/statement"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxTextBytes limits each text that may quote telemetry.
const maxTextBytes = 2048

// maxListBytes limits the names in a list of services in a title.
const maxListBytes = 80

// Diagnosis converts a diagnosis, without its concurrent faults.
func Diagnosis(s *evidence.Snapshot, d result.Diagnosis) *diagnosisv1.Incident {
	fault := d.Window.Fault
	out := &diagnosisv1.Incident{Title: "No symptoms found", StartTime: timestamp(fault.Start), EndTime: timestamp(fault.End), Warnings: slices.Clone(s.Warnings)}
	out.Verdict = enumValue[diagnosisv1.Verdict](diagnosisv1.Verdict_value, "VERDICT_", d.Verdict)
	v := newConverter(s, fault)
	for _, c := range d.Causes {
		out.Causes = append(out.Causes, v.cause(c))
	}
	if len(d.Causes) > 0 {
		out.Title = out.GetCauses()[0].GetTitle()
		setServices(out, d.Causes[0].Affected)
		setLocation(out, s)
	}

	for _, r := range d.Rejected {
		out.RejectedCauses = append(out.RejectedCauses, &diagnosisv1.RejectedCause{
			Service: entity.ServiceName(r.Entity), ServiceId: r.Entity, Kind: CauseKind(r.Kind), FaultType: string(r.Kind), Reason: text(r.Reason),
		})
	}

	for _, c := range d.Changes {
		out.Changes = append(out.Changes, change(c))
	}
	return out
}

func change(c result.Change) *diagnosisv1.Change {
	out := &diagnosisv1.Change{
		Kind: enumValue[diagnosisv1.ChangeKind](diagnosisv1.ChangeKind_value, "CHANGE_KIND_", c.Kind),
		Time: timestamp(c.Time), Service: entity.ServiceName(c.Entity), ServiceId: c.Entity, Instance: c.Instance,
		Version: c.Version, PreviousVersion: c.Previous, Reason: c.Reason, Description: text(c.Description),
		Implicated: c.Implicated, Assessment: text(c.Assessment), Actor: c.Actor, Url: c.URL, CompareUrl: c.CompareURL,
	}
	if c.Edit == nil {
		return out
	}

	// Unlike those in telemetry, the URL parameters in configuration are settings, which a revert restores.
	out.Description = truncate.Valid(redact.Message(c.Description), maxTextBytes)
	setEdit(out, *c.Edit)

	for _, e := range c.OtherEdits {
		out.OtherEdits = append(out.OtherEdits, Edit(e))
	}
	return out
}

// Edit converts an edit that has no assessment.
func Edit(e evidence.Edit) *diagnosisv1.Change {
	out := &diagnosisv1.Change{
		Time: timestamppb.New(e.Time), Kind: diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG, Service: entity.ServiceName(e.Entity), ServiceId: e.Entity,
		Description: truncate.Valid(redact.Message(e.String()), maxTextBytes),
	}
	setEdit(out, e)

	return out
}

// setEdit sets the fields of a change that describe an edit.
func setEdit(out *diagnosisv1.Change, e evidence.Edit) {
	out.Object = object(e.Object)
	out.Manager = e.Manager
	out.Operation = string(e.Operation)
	out.Released = e.Released
	out.Controller = object(e.Controller)
	out.Replaces = e.Replaces

	if s := e.Source; s.Tool != "" {
		out.Source = &diagnosisv1.Source{
			Tool: string(s.Tool), Kind: s.Kind, Name: s.Name, Namespace: s.Namespace,
			Revision: text(s.Revision), PreviousRevision: text(s.PreviousRevision), Repository: text(s.Repository), Path: text(s.Path),
		}
	}
	if r := e.Revert; r != nil {
		out.Revert = &diagnosisv1.Revert{
			ApiVersion: r.APIVersion, Uid: r.UID, ResourceVersion: r.ResourceVersion,
			Patch: string(r.Patch), Manifest: string(r.Manifest), Omitted: r.Omitted, Workload: object(e.Workload.Target.Object),
		}
	}
	if IsUndo(e.Edit) {
		out.UndoneRevertTime = timestamppb.New(e.UndoneRevert)
	}

	for _, f := range e.Fields {
		f = redact.Change(f)

		before, after := truncate.Valid(f.Before, maxTextBytes), truncate.Valid(f.After, maxTextBytes)
		isRedacted := f.Redacted || before != f.Before || after != f.After
		out.Fields = append(out.Fields, &diagnosisv1.FieldChange{
			Path: text(f.Path), Line: int32(f.Line), Before: before, After: after, Redacted: isRedacted, Marker: f.IsMarker(),
		})
	}
}

// object returns nil if o is empty.
func object(o kube.Object) *diagnosisv1.KubernetesObject {
	if o.Name == "" {
		return nil
	}
	return &diagnosisv1.KubernetesObject{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name}
}

// cohort returns nil if c is nil.
func cohort(c *result.Cohort) *diagnosisv1.Cohort {
	if c == nil {
		return nil
	}
	return &diagnosisv1.Cohort{
		Key: c.Key, Value: c.Value, Values: c.Values, ServiceId: c.Entity, Statement: text(c.Statement), Condition: text(c.Condition),
		HarmedRequests: c.Harmed, Requests: c.Requests, OtherHarmedRequests: c.OtherHarmed, OtherRequests: c.OtherRequests,
	}
}

// hotspot returns nil if h is nil.
func hotspot(h *result.Hotspot) *diagnosisv1.Hotspot {
	if h == nil {
		return nil
	}

	out := &diagnosisv1.Hotspot{Kind: h.Kind, Name: text(h.Name), Description: text(h.Description), Calls: int32(h.Calls), HarmedCalls: int32(h.Harmed)}

	if h.Before > 0 {
		out.DurationBefore = durationpb.New(h.Before)
	}
	if h.During > 0 {
		out.DurationDuring = durationpb.New(h.During)
	}
	return out
}

func (v converter) cause(c result.Cause) *diagnosisv1.Cause {
	// Clients look up and route by the service, which an unidentified dependency is not.
	service := entity.Identified(c.Entity)
	out := &diagnosisv1.Cause{
		Service: entity.ServiceName(service), ServiceId: service, Instances: c.Instances, Version: c.Version, Node: c.Node,
		Kind: CauseKind(c.Kind), FaultType: string(c.Kind), Mechanism: CauseKind(c.Mechanism), Confidence: c.Confidence, Tied: c.Tied,
		Title: result.ForDisplay(c.Title, errorText), Explanation: text(c.Explanation), ErrorText: errorText(c.ErrorText),
		PropagationPath: c.Path, AffectedServiceIds: c.Affected, HarmShare: text(c.HarmShare), NoCohortReason: text(c.NoCohortReason),
		Object: object(c.Object), Field: text(c.Field), Problem: string(c.Problem), Cohort: cohort(c.Cohort),
		Label: text(c.Label), OtherSuspectId: c.OtherSuspect, Cluster: c.Cluster, Frame: text(c.Frame), Hotspot: hotspot(c.Hotspot), MissingWitness: c.MissingWitness,
	}

	for _, f := range c.Candidates {
		out.Candidates = append(out.Candidates, &diagnosisv1.KubernetesField{Object: object(f.Object), Path: text(f.Path)})
	}

	for _, w := range c.Witnesses {
		kind := enumValue[diagnosisv1.WitnessKind](diagnosisv1.WitnessKind_value, "WITNESS_KIND_", w.Kind)
		out.Witnesses = append(out.Witnesses, &diagnosisv1.Witness{Kind: kind, Statement: text(w.Statement)})
	}

	for _, step := range c.NextSteps {
		out.NextSteps = append(out.NextSteps, step.Text)
		out.Steps = append(out.Steps, &diagnosisv1.NextStep{Text: step.Text, View: string(step.View), Command: step.Command})
	}

	for _, o := range c.Evidence {
		out.Evidence = append(out.Evidence, v.fact(o))
	}

	for _, step := range c.Why {
		out.WhyChain = append(out.WhyChain, &diagnosisv1.WhyStep{
			Question: text(step.Question), Answer: text(step.Answer), Service: entity.ServiceName(step.Entity), ServiceId: step.Entity,
			Evidence: v.fact(step.Evidence),
		})
	}
	return out
}

// fact converts a fact. The service of a fact about calls is the caller.
func (v converter) fact(f fact.Fact) *diagnosisv1.Evidence {
	id := cmp.Or(f.Caller, f.Entity)
	out := &diagnosisv1.Evidence{Statement: text(f.Text), Symptom: string(f.Symptom), Service: entity.ServiceName(id), ServiceId: id, ErrorText: errorText(f.Quote)}

	if f.Caller != "" {
		out.Edge = &diagnosisv1.EdgeEvidence{Client: entity.ServiceName(f.Caller), ClientId: f.Caller, Server: entity.ServiceName(f.Entity), ServerId: f.Entity}
	}
	if f.Symptom == fact.CallErrors || f.Symptom == fact.Unanswered {
		out.FailureRatio = f.FailureRatio
	}
	if f.TraceID != "" {
		out.Trace = &diagnosisv1.TraceEvidence{TraceId: f.TraceID}
	}
	if f.Series != nil {
		out.Chart = v.chart(f.Series)
	}

	return out
}

func setServices(i *diagnosisv1.Incident, ids []string) {
	i.ServiceIds = slices.Compact(slices.Sorted(slices.Values(ids)))
	names := map[string]bool{}
	for _, service := range ids {
		names[entity.ServiceName(service)] = true
	}

	i.Services = slices.Sorted(maps.Keys(names))
}

// setLocation sets the environment, namespace and cluster of i to those of its first cause, or else to
// those that its services share.
func setLocation(i *diagnosisv1.Incident, s *evidence.Snapshot) {
	namespaces, clusters := entity.Unique[bool, string]{}, entity.Unique[bool, string]{} // keyed by isCause
	for _, e := range s.Entities {
		if isCause := e.ID == FirstCause(i).GetServiceId(); isCause || slices.Contains(i.GetServiceIds(), e.ID) {
			namespaces.Add(isCause, e.Namespace)
			clusters.Add(isCause, e.Cluster)
		}
	}

	environments := entity.Unique[bool, string]{}
	environments.Add(true, entity.ParseService(FirstCause(i).GetServiceId()).Environment)

	for _, service := range i.GetServiceIds() {
		environments.Add(false, entity.ParseService(service).Environment)
	}

	i.Environment = cmp.Or(environments[true], environments[false])
	i.Namespace = cmp.Or(namespaces[true], FirstCause(i).GetObject().GetNamespace(), namespaces[false])
	i.Cluster = cmp.Or(FirstCause(i).GetCluster(), clusters[true], clusters[false])
}

// Warn adds a warning to i unless it is present.
func Warn(i *diagnosisv1.Incident, warning string) {
	if !slices.Contains(i.GetWarnings(), warning) {
		i.Warnings = append(i.Warnings, warning)
	}
}

// FirstCause returns the most probable cause of i, or nil.
func FirstCause(i *diagnosisv1.Incident) *diagnosisv1.Cause {
	if len(i.GetCauses()) == 0 {
		return nil
	}
	return i.GetCauses()[0]
}

// SameCause reports whether the first causes of two incidents have the same entity and type.
func SameCause(a, b *diagnosisv1.Incident) bool {
	x, y := FirstCause(a), FirstCause(b)

	// Any service of a faulty node can represent it.
	isSameNode := x.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_BAD_NODE && x.GetNode() == y.GetNode()

	return (SameEntity(a, b) || isSameNode) && x.GetFaultType() == y.GetFaultType()
}

// SameEntity reports whether the first causes of two incidents name one entity. A workload without telemetry has the
// name of a dependency while it is called, so the same problem of that workload counts too.
func SameEntity(a, b *diagnosisv1.Incident) bool {
	x, y := FirstCause(a), FirstCause(b)

	isSameObject := proto.Equal(x.GetObject(), y.GetObject()) && a.GetCluster() == b.GetCluster()
	isSameProblem := x.GetProblem() != "" && x.GetProblem() == y.GetProblem() && isSameObject

	return x.GetServiceId() == y.GetServiceId() || isSameProblem
}

// KeepDetails gives the first cause of a revised incident the error text and the frame that it had before, unless it has
// a text that is as specific. Their traces may have left the sample. Another entity keeps them only if both are on the
// path of the fault, because the same requests then failed.
func KeepDetails(after, before *diagnosisv1.Incident) {
	is, was := FirstCause(after), FirstCause(before)
	if is == nil || was == nil {
		return
	}

	isSameEntity := is.GetServiceId() == was.GetServiceId()
	isOnPath := slices.Contains(is.GetPropagationPath(), was.GetServiceId()) || slices.Contains(was.GetPropagationPath(), is.GetServiceId())

	if (isSameEntity || isOnPath) && fact.Specificity(is.GetErrorText()) < fact.Specificity(was.GetErrorText()) {
		is.ErrorText = was.GetErrorText()
	}

	if is.GetErrorText() == was.GetErrorText() {
		is.Frame = cmp.Or(is.GetFrame(), was.GetFrame())
	}
}

// Fault returns the time from the start of i to its latest symptom.
func Fault(i *diagnosisv1.Incident) evidence.Range {
	return evidence.Range{Start: evidence.TimeOf(i.GetStartTime().AsTime()), End: evidence.TimeOf(i.GetLastTime().AsTime())}
}

// IsOpen reports whether i is open.
func IsOpen(i *diagnosisv1.Incident) bool {
	return i.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
}

func timestamp(t evidence.Time) *timestamppb.Timestamp { return timestamppb.New(t.UTC()) }

// errorText is like text, for an error or log record that may quote a statement with its literals.
func errorText(s string) string { return text(statement.MaskIn(s)) }

// text prepares a quotation of telemetry for an incident, which notifications send to other systems.
func text(s string) string {
	return truncate.Valid(redact.Telemetry(s), maxTextBytes)
}

// setTelemetryLost describes an incident whose services send no telemetry.
func setTelemetryLost(i *diagnosisv1.Incident) {
	i.TelemetryLost = true
	i.Title = "Triflow is blind: no telemetry from " + listServices(i.GetServices())
	i.Impact.Summary = "No failed requests were observed. Check the Collector and the exporters, and that the processes are running."
}

// listServices lists the first names, and counts the names that exceed maxListBytes.
func listServices(names []string) string {
	var listed []string

	size := 0

	for _, name := range names {
		if size += len(name); size > maxListBytes && len(listed) > 0 {
			break
		}

		listed = append(listed, phrase.Cut(name, maxListBytes))
	}

	if omitted := len(names) - len(listed); omitted > 0 {
		listed = append(listed, phrase.Plural(float64(omitted), "other service"))
	}

	return cmp.Or(phrase.List(listed), "any service")
}
