package rca_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const appPath = kube.TemplatePath + "spec.containers[app]."

func objectOf(kind, name string) kube.Object {
	return kube.Object{Kind: kind, Namespace: "shop", Name: name}
}

// editOf returns an edit of one field of an object that has the name of its service.
func editOf(kind, service string, window int, path, before, after string) evidence.Edit {
	return evidence.Edit{Entity: service, AtStart: kind == "ConfigMap", Edit: kube.Edit{
		Time: windowTime(window).UTC(), Object: objectOf(kind, service), Operation: kube.Updated, Manager: "helm",
		Fields: []kube.FieldChange{{Path: path, Before: before, After: after}},
	}}
}

func problemOf(service string, reason kube.Reason, o kube.Object, field string, from, to int) evidence.Problem {
	return evidence.Problem{
		Entity: service, Range: evidence.Range{Start: windowTime(from), End: windowTime(to - 1)}, Ongoing: to == ledgerWindows,
		Problem: kube.Problem{Reason: reason, Object: o, Field: field, Message: "It is broken.", Established: true, Resolved: to < ledgerWindows},
	}
}

// startInstance adds an instance that replaces another in a window, and handles requests at once.
func startInstance(s *evidence.Snapshot, service string, window int) {
	id := fmt.Sprint(service, "-", window)
	s.Changes = append(s.Changes, evidence.Change{Time: windowTime(window), Kind: evidence.Restart, Entity: service, Instance: id})

	items := evidence.Series{Entity: service, Instance: id, Source: evidence.Spans, Signal: evidence.Items}
	for w := window + 1; w < ledgerWindows; w++ {
		items.Times = append(items.Times, windowTime(w))
		items.Values = append(items.Values, 1)
	}

	s.Series = append(s.Series, items)
}

// answerOf returns the type, the object and the field of the only incident, and its verdict.
func answerOf(t *testing.T, s *evidence.Snapshot) (string, result.Verdict) {
	t.Helper()

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1, causesOf(incidents))

	d := incidents[0].Diagnosis
	c := d.Causes[0]
	if c.Object.Name == "" {
		for _, change := range d.Changes {
			assert.False(t, change.Implicated, change.Description)
		}
		return causeOf(incidents[0]), d.Verdict
	}
	return fmt.Sprint(causeOf(incidents[0]), " ", c.Object.Kind, " ", c.Field), d.Verdict
}

func TestEditIsBlamedOnlyIfItCanCauseTheFaultAndWasInEffect(t *testing.T) {
	const fails, slows = "pay-fails", "pay-slow"

	variable, cpu := appPath+"env[MODE].value", appPath+"resources.limits.cpu"
	proxy := kube.TemplatePath + "metadata.annotations.proxy.istio.io/config"

	for name, c := range map[string]struct {
		snapshot string
		edit     evidence.Edit
		// started is the window in which the service of the edit has a new instance, or 0.
		started int
		want    string
	}{
		"variable":               {fails, editOf("Deployment", "pay", 117, variable, "a", "b"), 119, "pay bad_config Deployment " + variable},
		"variable that ran well": {fails, editOf("Deployment", "pay", 108, variable, "a", "b"), 110, "pay errors"},
		"variable of another":    {fails, editOf("Deployment", "orders", 117, variable, "a", "b"), 119, "pay errors"},
		"variable after onset":   {fails, editOf("Deployment", "pay", 124, variable, "a", "b"), 126, "pay errors"},
		"checksum":               {fails, editOf("Deployment", "pay", 117, kube.TemplatePath+"metadata.annotations.checksum/a", "a", "b"), 119, "pay errors"},
		"unknown annotation":     {fails, editOf("Deployment", "pay", 117, proxy, "a", "b"), 119, "pay bad_config Deployment " + proxy},
		"CPU limit and delay":    {slows, editOf("Deployment", "pay", 117, cpu, "1", "50m"), 119, "pay bad_config Deployment " + cpu},
		"CPU limit and errors":   {fails, editOf("Deployment", "pay", 117, cpu, "1", "50m"), 119, "pay errors"},
		"raised CPU limit":       {slows, editOf("Deployment", "pay", 117, cpu, "500m", "1"), 119, "pay slow_code"},
		"ConfigMap not yet read": {fails, editOf("ConfigMap", "pay", 118, "data.MODE", "a", "b"), 0, "pay errors"},
		"ConfigMap read later":   {fails, editOf("ConfigMap", "pay", 20, "data.MODE", "a", "b"), 119, "pay bad_config ConfigMap data.MODE"},
		"Service and own errors": {fails, editOf("Service", "pay", 118, "spec.ports[http].port", "80", "81"), 0, "pay errors"},
		"more replicas":          {slows, editOf("Deployment", "pay", 118, "spec.replicas", "2", "4"), 0, "pay slow_code"},
		"replicas and errors":    {fails, editOf("Deployment", "pay", 118, "spec.replicas", "4", "1"), 0, "pay bad_config Deployment spec.replicas"},
		"fewer replicas":         {slows, editOf("Deployment", "pay", 118, "spec.replicas", "4", "1"), 0, "pay bad_config Deployment spec.replicas"},
	} {
		t.Run(name, func(t *testing.T) {
			s := load(t, c.snapshot)
			s.Edits = []evidence.Edit{c.edit}

			if c.started > 0 {
				startInstance(s, c.edit.Entity, c.started)
			}

			got, verdict := answerOf(t, s)
			assert.Equal(t, c.want, got)

			if got != "pay errors" {
				assert.Equal(t, result.Likely, verdict, "timing confirms nothing")
			}
		})
	}
}

func TestHarmlessRolloutOfAClientIsNotBlamedForItsDependency(t *testing.T) {
	s := load(t, "database-down")
	s.Edits = []evidence.Edit{editOf("Deployment", "orders", 117, appPath+"resources.limits.memory", "1Gi", "2Gi")}
	startInstance(s, "orders", 119)

	got, _ := answerOf(t, s)
	assert.Equal(t, database+" unavailable_dependency", got)
}

func TestErrorThatQuotesANewValueConfirmsItsField(t *testing.T) {
	s := load(t, "database-down")
	s.Traces = nil
	addCheckout(s, 130, true, evidence.Span{Entity: "orders", Failed: true},
		evidence.Span{Entity: "orders", Peer: database, Failed: true, Error: `database "orders_v2" does not exist`})

	edit := editOf("Deployment", "orders", 117, appPath+"env[LOG].value", "info", "debug")
	edit.Fields = append(edit.Fields, kube.FieldChange{Path: appPath + "env[NAME].value", Before: "orders", After: "orders_v2"})
	s.Edits = []evidence.Edit{edit, editOf("Deployment", "search", 118, appPath+"env[LOG].value", "info", "debug")}
	startInstance(s, "orders", 119)

	d := incidentIn(t, rca.Analyze(s, rca.Model{}), "orders").Diagnosis
	assert.Equal(t, result.Confirmed, d.Verdict)
	assert.Equal(t, "Deployment shop/orders has a faulty change of env[NAME]", d.Causes[0].Title)
	assert.Contains(t, d.Causes[0].Explanation, "env[NAME].value from orders to orders_v2; 1 more (by helm, 10s before the fault).")
	assert.Equal(t, "What changed?", d.Causes[0].Why[len(d.Causes[0].Why)-1].Question)

	require.Len(t, d.Changes, 1, "a rollout is one change, and search cannot reach the cause")
	assert.True(t, d.Changes[0].Implicated)
	assert.Equal(t, appPath+"env[NAME].value", d.Changes[0].Edit.Fields[0].Path)
}

func TestProblemNamesItsObjectWithoutAnEdit(t *testing.T) {
	s := loadHealthy(t)
	s.Problems = []evidence.Problem{problemOf("pay", kube.NoMatchingPods, objectOf("Service", "pay"), "spec.selector", 120, ledgerWindows)}

	got, verdict := answerOf(t, s)
	assert.Equal(t, "pay bad_config Service spec.selector", got)
	assert.Equal(t, result.Confirmed, verdict)

	s.Problems[0].Established = false
	assert.Empty(t, rca.Analyze(s, rca.Model{}))
}

func TestEditOfTheFieldOfAProblemIsGuiltyHoweverOld(t *testing.T) {
	limit := appPath + "resources.limits.memory"

	for after, want := range map[string]string{"64Mi": "pay bad_config Deployment " + limit, "2Gi": "pay memory Deployment " + limit} {
		s := loadHealthy(t)
		s.Edits = []evidence.Edit{editOf("Deployment", "pay", 10, limit, "1Gi", after)}
		s.Problems = []evidence.Problem{problemOf("pay", kube.OOMKilled, objectOf("Deployment", "pay"), limit, 200, ledgerWindows)}

		got, _ := answerOf(t, s)
		assert.Equal(t, want, got)
	}
}

func TestCrashLoopIsOneIncidentThatEndsWithItsProblem(t *testing.T) {
	s := loadUntil(t, "several-faults", 150)
	s.Problems = []evidence.Problem{problemOf("pay", kube.CrashLoop, objectOf("Deployment", "pay"), "", 48, 130)}

	for at := windowTime(50); at < windowTime(128); at = at.Add(time.Minute) {
		s.Changes = append(s.Changes, evidence.Change{Time: at, Kind: evidence.Event, Entity: "pay", Reason: "BackOff", Description: "Back-off restarting failed container app"})
	}

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay")
	assert.False(t, found.Ongoing)
	assert.Equal(t, windowTime(129), found.Window.Fault.End)
	assert.Equal(t, incident.Critical, found.Severity)
}

func TestObjectOfSeveralWorkloadsIsOneIncident(t *testing.T) {
	s := loadHealthy(t)
	for _, service := range []string{"pay", "search"} {
		s.Problems = append(s.Problems, problemOf(service, kube.ExceededQuota, objectOf("ResourceQuota", "team"), "spec.hard.pods", 120, ledgerWindows))
	}

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1)
	assert.Equal(t, "ResourceQuota shop/team prevents new pods", incidents[0].Diagnosis.Causes[0].Title)
	assert.Equal(t, []string{"pay", "search"}, incidents[0].Impact.Entities)
}

func TestProblemIsNotBlamedOnEditsThatCannotCauseIt(t *testing.T) {
	probe := appPath + "livenessProbe."
	created := func(window int) evidence.Edit {
		e := editOf("Deployment", "pay", window, "", "", "")
		e.Operation = kube.Created
		e.Fields = nil
		return e
	}

	newProbe := editOf("Deployment", "pay", 199, probe+"failureThreshold", "", "3")
	newProbe.Fields = append(newProbe.Fields, kube.FieldChange{Path: probe + "httpGet.path", After: "/healthz"})

	for name, test := range map[string]struct {
		edit         evidence.Edit
		reason       kube.Reason
		isImplicated bool
	}{
		"earlier creation":          {created(150), kube.FailingProbe, false},
		"creation with the problem": {created(199), kube.FailingProbe, true},
		"other fields of the probe": {newProbe, kube.FailingProbe, true},
		"variable":                  {editOf("Deployment", "pay", 199, appPath+"env[LOG].value", "info", "debug"), kube.Unschedulable, false},
	} {
		s := loadHealthy(t)
		s.Edits = []evidence.Edit{test.edit}
		s.Problems = []evidence.Problem{problemOf("pay", test.reason, objectOf("Deployment", "pay"), probe+"httpGet.path", 200, ledgerWindows)}

		d := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis
		assert.Equal(t, probe+"httpGet.path", d.Causes[0].Field, name)
		assert.Equal(t, test.isImplicated, slices.ContainsFunc(d.Changes, func(c result.Change) bool { return c.Implicated }), name)
	}
}

func TestPlainWordInAnErrorDoesNotConfirmAnEdit(t *testing.T) {
	s := load(t, "pay-fails")
	s.Traces = nil
	addCheckout(s, 130, true, evidence.Span{Entity: "pay", Failed: true, Error: "internal error"})
	s.Edits = []evidence.Edit{editOf("Deployment", "pay", 117, appPath+"env[LOG].value", "info", "error")}
	startInstance(s, "pay", 119)

	assert.Equal(t, result.Likely, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis.Verdict)
}

func TestEditsThatTheEvidenceDoesNotDistinguishAreAllNamed(t *testing.T) {
	s := load(t, "pay-fails")

	before := editOf("Deployment", "pay", 118, appPath+"env[A].value", "1", "2")
	before.Fields = append(before.Fields, kube.FieldChange{Path: appPath + "env[B].name", After: "B"}, kube.FieldChange{Path: appPath + "env[B].value", After: "1"})
	after := editOf("Deployment", "pay", 121, appPath+"env[LOG].value", "info", "debug")

	s.Edits = []evidence.Edit{editOf("ConfigMap", "pay", 100, "data.MODE", "a", "b"), before, after}
	startInstance(s, "pay", 119)

	c := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis.Causes[0]
	assert.Equal(t, "Deployment shop/pay has a faulty change of env[A] or env[B]", c.Title)
	assert.Contains(t, fmt.Sprint(c.NextSteps), "may be the cause instead: ConfigMap shop/pay: data.MODE")
}

func TestProbeThatTimesOutShowsAProcessThatHangs(t *testing.T) {
	s := loadHealthy(t)
	s.Problems = []evidence.Problem{problemOf("pay", kube.FailingProbe, objectOf("Deployment", "pay"), appPath+"readinessProbe", 200, ledgerWindows)}
	s.Problems[0].Message = "Readiness probe failed: context deadline exceeded"

	c := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis.Causes[0]
	assert.EqualValues(t, "down", c.Kind)
	assert.Empty(t, c.Field)
	assert.Empty(t, c.Problem, "a problem rules out a restart")
}

func TestProblemOfAnotherApplicationDoesNotExplainAFault(t *testing.T) {
	for namespace, want := range map[string]int{"shop": 1, "other": 2} {
		s := load(t, "pay-slow")
		s.Entities = append(s.Entities, evidence.Entity{ID: "cache", Kind: evidence.Service})
		entityOf(t, s, "pay").Namespace = "shop"
		s.Problems = []evidence.Problem{problemOf("cache", kube.CrashLoop, kube.Object{Kind: "Deployment", Namespace: namespace, Name: "cache"}, "", 119, ledgerWindows)}

		incidents := rca.Analyze(s, rca.Model{})
		require.Len(t, incidents, want, namespace)

		if want == 1 {
			assert.Equal(t, result.Likely, incidents[0].Diagnosis.Verdict)
		}
	}
}
