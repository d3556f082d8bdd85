package rca_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// unobserved returns a workload without telemetry, which has a Service of its name.
func unobserved(kind, name string, dependencies ...string) evidence.Workload {
	target := kube.Target{Object: objectOf(kind, name), Services: []string{name}, Addresses: []string{"10.96.0.7:80"}}
	return evidence.Workload{Target: target, Unobserved: true, Dependencies: dependencies}
}

func creationOf(w evidence.Workload, window int) evidence.Edit {
	return evidence.Edit{Entity: w.Target.Name, Workload: w, Edit: kube.Edit{Time: windowTime(window).UTC(), Object: w.Target.Object, Operation: kube.Created}}
}

// withFailedCalls returns a snapshot in which the sampled calls of a client fail.
func withFailedCalls(t *testing.T, snapshot string, spans ...evidence.Span) *evidence.Snapshot {
	s := load(t, snapshot)
	s.Traces = nil

	for i := range spans {
		spans[i].Failed = true
	}

	for window := 121; window < 140; window++ {
		addCheckout(s, window, true, spans...)
	}
	return s
}

func TestEditOfAProxyWithoutTelemetryIsFoundByItsAddress(t *testing.T) {
	e := editOf("ConfigMap", "proxy", 118, "data.UPSTREAM", "a", "b")
	e.Started = windowTime(119)
	e.Workload = unobserved("Deployment", "proxy")

	for host, want := range map[string]string{
		"proxy": "proxy", "proxy.shop.svc.cluster.local": "proxy", "10.96.0.7": "proxy", "proxy.staging": "orders", "orders": "orders",
	} {
		s := withFailedCalls(t, "orders-down", evidence.Span{Entity: "web", Kind: 3, Peer: "orders", URL: "http://" + host + "/orders", Error: "HTTP 502"})
		s.Edits = []evidence.Edit{e}

		assert.Equal(t, want, diagnosisOf(t, s).Causes[0].Entity, host)
	}

	s := withFailedCalls(t, "pay-fails",
		evidence.Span{Entity: "web", Kind: 3, Peer: "pay", URL: "http://proxy/charge", Error: "HTTP 500"},
		evidence.Span{Entity: "pay", Kind: 2, Error: "card declined"})
	s.Edits = []evidence.Edit{e}

	assert.Equal(t, "pay", diagnosisOf(t, s).Causes[0].Entity, "the proxy delivers the calls")
}

func TestAddressInAFactSufficesWithoutSampledCalls(t *testing.T) {
	s := load(t, "orders-down")
	s.Traces = nil

	d := diagnosisOf(t, s)
	d.Causes[0].ErrorText = "request canceled"
	d.Causes[0].Evidence[0].Quote = `Get "http://proxy/orders": request canceled`

	e := editOf("ConfigMap", "proxy", 118, "data.UPSTREAM", "a", "b")
	e.Started = windowTime(119)
	e.Workload = unobserved("Deployment", "proxy")
	s.Edits = []evidence.Edit{e}

	assert.Equal(t, "proxy", change.Explain(change.WithEdits(s), d).Causes[0].Entity)
}

func TestCountedCallsShowASidecarWithoutSampledCalls(t *testing.T) {
	for target, want := range map[string]string{"127.0.0.1:15001": "web", "10.0.0.1:15001": "orders"} {
		s := load(t, "orders-down")
		s.Traces = nil

		d := diagnosisOf(t, s)
		d.Facts.Facts = append(d.Facts.Facts, &fact.Fact{
			Source: fact.Spans, Symptom: fact.CallErrors, Caller: "web", Entity: target, Harm: 40, Strength: 1,
		})

		s.Edits = []evidence.Edit{editOf("Deployment", "web", 118, kube.TemplatePath+"spec.containers[proxy].args[0]", "a", "b")}

		assert.Equal(t, want, change.Explain(change.WithEdits(s), d).Causes[0].Entity, target)
	}
}

func TestErrorLeadsToADependencyWithoutSpans(t *testing.T) {
	refused := evidence.Span{Entity: "pay", Kind: 2, Error: "connect ECONNREFUSED 10.96.0.7:80"}

	s := withFailedCalls(t, "pay-fails", refused)
	s.Edits = []evidence.Edit{editOf("Deployment", "cache", 119, "spec.replicas", "1", "0")}
	s.Edits[0].Workload = unobserved("Deployment", "cache")

	assert.Equal(t, "Deployment shop/cache has a faulty change of spec.replicas", diagnosisOf(t, s).Causes[0].Title)

	s = withFailedCalls(t, "pay-fails", refused)
	s.Problems = []evidence.Problem{problemOf("cache", kube.CrashLoop, objectOf("Deployment", "cache"), "", 120, ledgerWindows)}
	s.Problems[0].Workload = unobserved("Deployment", "cache")

	assert.Equal(t, "Deployment shop/cache is in a crash loop", diagnosisOf(t, s).Causes[0].Title)
}

func TestNewClientIsBlamedOnlyForTheLoadOfItsDependencies(t *testing.T) {
	job := unobserved("Job", "report", "pay")

	cronJob := creationOf(unobserved("CronJob", "report", "pay"), 10)
	cronJob.Started = windowTime(119)

	setting := editOf("Deployment", "report", 118, appPath+"env[LOG].value", "info", "debug")
	setting.Workload = unobserved("Deployment", "report", "pay")

	for name, tc := range map[string]struct {
		snapshot string
		edit     evidence.Edit
		want     string
	}{
		"Job":                    {snapshot: "pay-slow", edit: creationOf(job, 119), want: "report"},
		"first run of a CronJob": {snapshot: "pay-slow", edit: cronJob, want: "report"},
		"earlier Job":            {snapshot: "pay-slow", edit: creationOf(job, 80), want: "pay"},
		"client of another":      {snapshot: "pay-slow", edit: creationOf(unobserved("Job", "report", "ads"), 119), want: "pay"},
		"other setting":          {snapshot: "pay-slow", edit: setting, want: "pay"},
		"errors":                 {snapshot: "pay-fails", edit: creationOf(job, 119), want: "pay"},
	} {
		s := load(t, tc.snapshot)
		s.Edits = []evidence.Edit{tc.edit}

		d := diagnosisOf(t, s)
		assert.Equal(t, tc.want, d.Causes[0].Entity, name)

		if tc.want == "report" {
			assert.Equal(t, result.Likely, d.Verdict, name)
		}
	}
}

func TestMoreReplicasExplainOnlyALimitOfConnections(t *testing.T) {
	for text, want := range map[string]string{"sorry, too many clients already": "spec.replicas", "connection refused": ""} {
		s := withFailedCalls(t, "database-down", evidence.Span{Entity: "orders"}, evidence.Span{Entity: "orders", Peer: database, Error: text})
		s.Edits = []evidence.Edit{editOf("Deployment", "orders", 118, "spec.replicas", "2", "20")}

		assert.Equal(t, want, diagnosisOf(t, s).Causes[0].Field, text)
	}
}

func TestNewWorkloadIsASuspectIfItJoinsAService(t *testing.T) {
	for joined, want := range map[string]string{"orders": kube.TemplatePath + "metadata.labels", "": ""} {
		e := creationOf(evidence.Workload{Target: kube.Target{Object: objectOf("Deployment", "worker"), Joined: joined}}, 118)
		e.Entity = "orders"

		s := load(t, "orders-down")
		s.Edits = []evidence.Edit{e}

		assert.Equal(t, want, diagnosisOf(t, s).Causes[0].Field)
	}
}

func TestResolverIsASuspectUnlessTheErrorShowsAnotherAddress(t *testing.T) {
	corefile := editOf("ConfigMap", "coredns", 118, "data.Corefile", "cache 30\n", "cache 0\n")
	corefile.AtStart = false
	corefile.Resolver = true
	corefile.Workload.Target.Addresses = []string{"10.96.0.10:53"}

	for text, isSuspect := range map[string]bool{
		"context deadline exceeded":                      true,
		"dial tcp 10.96.0.7:80: i/o timeout":             false,
		"lookup orders on 10.96.0.10:53: no such host":   true,
		"lookup orders on 169.254.20.10:53: i/o timeout": true,
		"lookup orders on 10.0.0.2:53: no such host":     false,
	} {
		s := withFailedCalls(t, "orders-down", evidence.Span{Entity: "web", Kind: 3, Peer: "orders", Error: text})
		s.Edits = []evidence.Edit{corefile}

		c := diagnosisOf(t, s).Causes[0]
		assert.Equal(t, isSuspect, c.Entity == "coredns", text)
		assert.Equal(t, isSuspect && !strings.HasPrefix(text, "lookup"), c.IsObjectGuessed, text)
	}
}

func TestLoopbackAddressBelongsToThePodOfItsClient(t *testing.T) {
	for host, want := range map[string]string{"127.0.0.1": "orders", "10.0.0.1": "postgresql@10.0.0.1"} {
		s := load(t, "database-down")
		s.Edits = []evidence.Edit{editOf("Deployment", "orders", 118, kube.TemplatePath+"spec.containers[pooler].args[0]", "a", "b")}

		d := diagnosisOf(t, load(t, "database-down"))
		d.Causes[0].Entity = "postgresql@" + host
		d.Causes[0].Path[0] = d.Causes[0].Entity

		assert.Equal(t, want, change.Explain(change.WithEdits(s), d).Causes[0].Entity, host)
	}
}

func TestProxyRanksFirstInItsReleaseOnlyIfItRejectsTheCalls(t *testing.T) {
	proxy := editOf("ConfigMap", "proxy", 118, "data.RATE", "a", "b")
	proxy.Started = windowTime(119)
	proxy.Workload = unobserved("Deployment", "proxy")

	for status, want := range map[string]string{
		"HTTP 429": "ConfigMap shop/proxy has a faulty change of data.RATE",
		"HTTP 502": "The update of orders has a faulty change of image or data.RATE",
	} {
		s := withFailedCalls(t, "orders-down", evidence.Span{Entity: "web", Kind: 3, Peer: "orders", URL: "http://proxy/orders", Error: status})
		s.Edits = []evidence.Edit{proxy, editOf("Deployment", "orders", 118, appPath+"image", "orders:1", "orders:2")}

		assert.Equal(t, want, diagnosisOf(t, s).Causes[0].Title)
	}
}

func TestHookOfAReleaseIsBlamedOnlyForARefusedStatement(t *testing.T) {
	hook := creationOf(unobserved("Job", "migrate", database), 119)
	hook.Manager = "helm"

	diagnose := func(text string) result.Cause {
		query := evidence.Span{Entity: "orders", Kind: 3, Peer: database, Query: "SELECT channel FROM orders", Error: text}

		s := withFailedCalls(t, "database-down", evidence.Span{Entity: "orders"}, query)
		s.Edits = []evidence.Edit{release()[2], hook}
		return diagnosisOf(t, s).Causes[0]
	}

	c := diagnose(`column "channel" does not exist`)
	assert.Contains(t, c.Explanation, "Job shop/migrate was created (by Helm release shop/shop")
	assert.NotContains(t, c.NextSteps[0].Text, "helm rollback")

	assert.Zero(t, diagnose("connection refused").Object)
}

func TestEditThatNothingClearsPreventsConfirmation(t *testing.T) {
	crash := problemOf("orders", kube.CrashLoop, objectOf("Deployment", "orders"), "", 120, ledgerWindows)

	for window, want := range map[int]result.Verdict{119: result.Likely, 60: result.Confirmed, 135: result.Confirmed} {
		s := load(t, "orders-down")
		s.Problems = []evidence.Problem{crash}
		s.Edits = []evidence.Edit{editOf("Deployment", "flags", window, appPath+"env[MODE].value", "a", "b")}
		s.Edits[0].Workload = unobserved("Deployment", "flags")

		for i := range s.Entities {
			s.Entities[i].Namespace = "shop"
		}

		d := diagnosisOf(t, s)
		assert.Equal(t, "orders", d.Causes[0].Entity, window)
		assert.Equal(t, want, d.Verdict, window)
	}
}

func TestProxyThatDeliversTheCallsIsBlamedOnlyForAQuotedHeader(t *testing.T) {
	e := editOf("ConfigMap", "proxy", 118, "data.haproxy.cfg", "http-request set-header Tenant-ID a\n", "")
	e.Started = windowTime(119)
	e.Workload = unobserved("Deployment", "proxy")

	for text, want := range map[string]string{"missing tenant-id": "proxy", "card declined": "pay"} {
		s := withFailedCalls(t, "pay-fails",
			evidence.Span{Entity: "web", Kind: 3, Peer: "pay", URL: "http://proxy/charge", Error: "HTTP 500"},
			evidence.Span{Entity: "pay", Kind: 2, Error: text})
		s.Edits = []evidence.Edit{e}

		d := diagnosisOf(t, s)
		assert.Equal(t, want, d.Causes[0].Entity, text)
		assert.Len(t, d.Changes, 1, text)
	}
}

func TestDeletedWorkloadExplainsAServiceWithoutPods(t *testing.T) {
	s := load(t, "orders-down")
	s.Problems = []evidence.Problem{problemOf("orders", kube.NoMatchingPods, objectOf("Service", "orders"), "spec.selector", 120, ledgerWindows)}
	s.Edits = []evidence.Edit{{Entity: "orders", Edit: kube.Edit{Time: windowTime(119).UTC(), Object: objectOf("Deployment", "orders"), Operation: kube.Deleted}}}

	c := diagnosisOf(t, s).Causes[0]
	assert.Equal(t, "Deployment shop/orders was deleted", c.Title)
	assert.Len(t, c.NextSteps, 1)
}

func TestCordonIsBlamedOnlyIfTheSchedulerHasNoOtherReason(t *testing.T) {
	for reasons, want := range map[string]string{
		"1 node(s) were unschedulable.": "Node",
		"1 node(s) were unschedulable, 2 node(s) didn't match Pod's node affinity/selector.": "Deployment",
	} {
		s := load(t, "orders-down")
		s.Problems = []evidence.Problem{problemOf("orders", kube.Unschedulable, objectOf("Deployment", "orders"), "", 120, ledgerWindows)}
		s.Problems[0].Message = reasons
		s.Edits = []evidence.Edit{editOf("Node", "node-1", 119, "spec.unschedulable", "", "true")}

		for _, e := range s.Entities {
			for i := range e.Instances {
				e.Instances[i].Host = "node-1"
			}
		}

		assert.Equal(t, want, diagnosisOf(t, s).Causes[0].Object.Kind, reasons)
	}
}
