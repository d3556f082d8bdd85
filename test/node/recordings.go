package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/test/harness/replay"
)

// Cases returns the recordings of runs on a node. dir is the directory of this package.
func Cases(dir string) []replay.Case {
	var cases []replay.Case

	for _, r := range recordings() {
		for i, path := range r.paths {
			r.paths[i] = filepath.Join(dir, path)
		}

		cases = append(cases, replay.Case{Name: "node/" + r.name, Run: r.run})
	}
	return cases
}

// Fault is the recording of a faulty edit.
type Fault struct {
	Name, Path string
	// Object is the start of the "KIND/NAME" of the edited object.
	Object string
}

// Faults returns the recordings of the scenarios in which an object is at fault. dir is the directory of this package.
func Faults(dir string) (faults []Fault) {
	for _, s := range scenarios() {
		if s.object != "" {
			faults = append(faults, Fault{Name: s.name, Path: filepath.Join(dir, s.recordingPath()), Object: s.object})
		}
	}

	return faults
}

// recording is a list of files that are diagnosed together.
type recording struct {
	name      string
	paths     []string
	incidents int
	// The cause of the only incident must match fault or title, if one is set.
	fault *scenario
	title string
	// fact, if set, must be a part of the first message of the latest incident.
	fact string
}

func recordings() []recording {
	all := []recording{
		// These are Helm releases of a Node.js application with PostgreSQL.
		postmortem("capacity", "Deployment capacity/api has a faulty change of spec.replicas"), // the release also updates its client
		postmortem("connections", "Deployment connections/api has a faulty change of spec.replicas"),
		postmortem("cordon", "Node node-1 has a faulty change of spec.unschedulable"),
		postmortem("provider", `Calls from api to payments.example.com:9900 fail: "Error: payments.example.com:9900 returned 503 Service Unavailable"`), // the release is harmless

		// These two faults began within 10 s, and both have the error "context deadline exceeded".
		{name: "concurrent", paths: []string{"testdata/concurrent"}, incidents: 2},

		// Other work on the node slowed a few requests 17 s before the edit.
		{
			name: "resize-after-noise", paths: []string{"testdata/resize-after-noise.jsonl.zst"}, incidents: 1,
			title: "Pod resize/api-5bd66dbdd-fmffm has a faulty change of resources.limits.cpu",
		},

		// The node was overloaded, and the service was so new that no earlier request had a usual duration.
		{
			name: "job-after-noise", paths: []string{"testdata/job-after-noise.jsonl.zst"}, incidents: 1,
			title: "Requests spend more time in api since Job job-created/reindex was created",
		},

		// Lookups of the Service failed between its deletion and its creation, so the fault began before the creation.
		{
			name: "service-recreated-slowly", paths: []string{"testdata/service-recreated-slowly.jsonl.zst"}, incidents: 1,
			title: "Service service-recreated/api was created again with other settings",
		},

		// The incidents of other applications cover the whole life of the last one, which still has a baseline.
		{
			name: "new-application", incidents: 3, fact: "go to the new address api:9090. Before: api:8080.",
			paths: []string{
				"testdata/harmless-releases.jsonl.zst", "testdata/helm-variable.jsonl.zst",
				"testdata/config-line.jsonl.zst", "testdata/statefulset-variable.jsonl.zst",
			},
		},

		// A service that has no pods is silent while the other application sends telemetry. That is no further incident.
		{name: "two-applications", paths: []string{"testdata/limit-range.jsonl.zst", "testdata/old-configmap-edit.jsonl.zst"}, incidents: 2},
	}

	for _, s := range scenarios() {
		all = append(all, recording{name: s.name, paths: []string{s.recordingPath()}, incidents: 1, fault: &s})
	}

	for s := range harmlessScenarios() {
		all = append(all, recording{name: s.name, paths: []string{s.recordingPath()}, incidents: 0})
	}
	return all
}

func postmortem(name, title string) recording {
	return recording{name: "postmortem-" + name, paths: []string{"testdata/postmortems/" + name + ".jsonl.zst"}, incidents: 1, title: title}
}

func (r recording) run(ctx context.Context, runner replay.Runner) ([]replay.Check, error) {
	output, err := runner.Diagnose(ctx, r.paths...)
	if err != nil {
		return nil, err
	}

	var response diagnosisv1.ListIncidentsResponse
	if err := protojson.Unmarshal(output, &response); err != nil {
		return nil, err
	}

	incidents := response.GetIncidents()
	got := fmt.Sprintf("%q", titles(incidents))
	checks := []replay.Check{{Kind: replay.Test, Name: fmt.Sprint("incidents: ", r.incidents), Passed: len(incidents) == r.incidents, Got: got}}

	if r.incidents > 0 {
		pages := countPages(incidents)
		checks = append(checks, replay.Check{Kind: replay.Test, Name: "one page per fault", Passed: pages == r.incidents, Got: fmt.Sprint(pages)})
	}

	if r.title != "" {
		checks = append(checks, replay.Check{Kind: replay.Score, Name: r.title, Passed: slices.Contains(titles(incidents), r.title), Got: got})
	}

	if r.fact != "" {
		text := factsOfFirstPage(incidents)
		checks = append(checks, replay.Check{Kind: replay.Test, Name: "the page has its fact", Passed: strings.Contains(text, r.fact), Got: text})
	}

	if r.fault != nil {
		blamed := r.fault.wronglyBlamed(incidents)
		mismatch := r.fault.mismatch(incidents)

		checks = append(checks,
			replay.Check{Kind: replay.Test, Name: "no healthy object is blamed", Passed: blamed == "", Got: blamed},
			replay.Check{Kind: replay.Score, Name: "object, field and next step", Passed: mismatch == "", Got: mismatch})
	}
	return checks, nil
}

// factsOfFirstPage returns the first facts that were known when the first incident paged, as a webhook gets them.
func factsOfFirstPage(incidents []*diagnosisv1.Incident) (text string) {
	for _, m := range incidentreport.Messages(incidents[:min(1, len(incidents))]...) {
		if !m.IsPage {
			continue
		}

		facts := m.GetDifference().GetFacts()
		for _, f := range facts[:min(len(facts), incidentreport.MessageFacts)] {
			text += f.GetText() + "\n"
		}

		break
	}
	return text
}

func countPages(incidents []*diagnosisv1.Incident) (pages int) {
	for _, incident := range incidents {
		for _, m := range incidentreport.Messages(incident) {
			if m.IsPage {
				pages++
			}
		}
	}
	return pages
}

// wronglyBlamed returns a healthy object or a harmless change that an incident blames, or "". A plan
// would revert it.
func (s scenario) wronglyBlamed(incidents []*diagnosisv1.Incident) string {
	for _, incident := range incidents {
		if causes := incident.GetCauses(); len(causes) > 0 {
			if object := objectOf(causes[0]); object != "" && !s.hasObject(object) {
				return object
			}
		}

		for _, change := range incident.GetChanges() {
			if change.GetImplicated() && s.object == "" {
				return change.GetDescription()
			}
		}
	}
	return ""
}

// objectOf returns "KIND/NAME", or "" if the cause has no object.
func objectOf(cause *diagnosisv1.Cause) string {
	if o := cause.GetObject(); o != nil {
		return o.GetKind() + "/" + o.GetName()
	}
	return ""
}

// hasObject reports whether a result of objectOf is right.
func (s scenario) hasObject(object string) bool {
	return strings.HasPrefix(object, s.object) && (s.object != "" || object == "")
}

func (s scenario) recordingPath() string { return filepath.Join("testdata", s.name+".jsonl.zst") }

// mismatch returns "" if incidents has one element, which names the object and the field of s.
func (s scenario) mismatch(incidents []*diagnosisv1.Incident) string {
	if len(incidents) != 1 || len(incidents[0].GetCauses()) == 0 {
		return fmt.Sprintf("want one incident with a cause, got %q", titles(incidents))
	}

	cause := incidents[0].GetCauses()[0]

	object := objectOf(cause)
	if !s.hasObject(object) || !strings.HasSuffix(cause.GetField(), s.field) {
		return fmt.Sprintf("want %s %s, got %s %s: %s", s.object, s.field, object, cause.GetField(), cause.GetTitle())
	}

	isCandidate := func(f *diagnosisv1.KubernetesField) bool { return strings.HasSuffix(f.GetPath(), s.candidate) }
	if s.candidate != "" && !slices.ContainsFunc(cause.GetCandidates(), isCandidate) {
		return fmt.Sprintf("want the candidate %s, got %s", s.candidate, cause.GetTitle())
	}

	if steps := cause.GetNextSteps(); len(steps) == 0 || !strings.Contains(steps[0], s.step) {
		return fmt.Sprintf("want a step with %q, got %q", s.step, steps)
	}

	if command := cause.GetSteps()[0].GetCommand(); !strings.Contains(command, s.command) {
		return fmt.Sprintf("want a command with %q, got %q", s.command, command)
	}

	if blamed := s.wronglyBlamed(incidents); blamed != "" {
		return "want no implicated change, got " + blamed
	}
	return ""
}

func titles(incidents []*diagnosisv1.Incident) (all []string) {
	for _, i := range incidents {
		all = append(all, i.GetTitle())
	}
	return all
}
