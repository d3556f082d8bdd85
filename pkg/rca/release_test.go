package rca_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// release returns a Helm release of pay that changes its image, a variable, some markers and the given settings.
func release(settings ...kube.FieldChange) []evidence.Edit {
	config := editOf("ConfigMap", "pay", 118, "data.BANNER", "autumn", "winter")
	config.Fields = append(config.Fields, settings...)

	workload := editOf("Deployment", "pay", 118, kube.TemplatePath+"metadata.annotations.checksum/config", "1a", "2b")
	workload.Fields = append(workload.Fields,
		kube.FieldChange{Path: kube.TemplatePath + "metadata.labels.helm.sh/chart", Before: "shop-1", After: "shop-2"},
		kube.FieldChange{Path: appPath + "image", Before: "pay:1", After: "pay:2"},
		kube.FieldChange{Path: appPath + "resources.limits.memory", Before: "1Gi", After: "2Gi"})

	edits := []evidence.Edit{config, workload, editOf("Deployment", "search", 118, appPath+"image", "search:1", "search:2")}
	for i := range edits {
		edits[i].Released = true
		edits[i].Source = kube.Source{Tool: kube.Helm, Object: objectOf(kube.KindRelease, "shop"), Revision: "shop-2", PreviousRevision: "shop-1"}
	}
	return edits
}

// withCalls returns a fault of pay, which starts again in window 119. Its calls are like before until then, and like
// during afterward.
func withCalls(t *testing.T, before, during evidence.Span, edits ...evidence.Edit) *evidence.Snapshot {
	s := load(t, "pay-fails")
	s.Traces = nil
	s.Edits = edits
	startInstance(s, "pay", 119)

	for window := 100; window < 140; window++ {
		call := before
		if window > 120 {
			call = during
		}

		call.Entity = "pay"
		call.Name = "POST"
		call.Kind = 3
		server := evidence.Span{Parent: -1, Entity: "pay", Name: "charge", Kind: 2, Failed: window > 120, Error: call.Error, Duration: time.Second}
		s.Traces = append(s.Traces, evidence.Trace{ID: fmt.Sprint(window), Start: windowTime(window), Weight: 1, Spans: []evidence.Span{server, call}})
	}
	return s
}

func diagnosisOf(t *testing.T, s *evidence.Snapshot) result.Diagnosis {
	t.Helper()

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1)
	return incidents[0].Diagnosis
}

func TestFieldsOfAReleaseAreRankedByEvidence(t *testing.T) {
	const oldURL, newURL = "http://bank:80/charge", "http://bank:80/v2/charge"

	url := kube.FieldChange{Path: "data.BANK", Before: oldURL, After: newURL}
	timeout := kube.FieldChange{Path: "data.BANK_TIMEOUT", Before: "3000", After: "50"}
	line := kube.FieldChange{Path: "data.app.yaml", Line: 90, Before: "wait: 3s\n", After: "wait: 50ms\n"}

	healthy := evidence.Span{URL: oldURL, Duration: 80 * time.Millisecond}
	rejected := evidence.Span{URL: newURL, Error: "HTTP 404"}
	timedOut := evidence.Span{URL: oldURL, Duration: 51 * time.Millisecond, Failed: true, Error: "context deadline exceeded"}

	for name, tc := range map[string]struct {
		setting        kube.FieldChange
		before, during evidence.Span
		isDecided      bool
	}{
		"new URL in failed calls":      {setting: url, before: healthy, during: rejected, isDecided: true},
		"shorter URL in failed calls":  {setting: kube.FieldChange{Path: url.Path, Before: newURL, After: oldURL}, before: evidence.Span{URL: newURL}, during: evidence.Span{URL: oldURL, Error: "HTTP 404"}, isDecided: true},
		"URL that worked before":       {setting: url, before: evidence.Span{URL: newURL}, during: rejected},
		"calls end at the timeout":     {setting: timeout, before: healthy, during: timedOut, isDecided: true},
		"timeout in a file":            {setting: line, before: healthy, during: timedOut, isDecided: true},
		"calls that used to be faster": {setting: timeout, before: evidence.Span{URL: oldURL, Duration: time.Millisecond}, during: timedOut},
		"other errors":                 {setting: timeout, before: healthy, during: evidence.Span{URL: oldURL, Duration: timedOut.Duration, Error: "HTTP 404"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := diagnosisOf(t, withCalls(t, tc.before, tc.during, release(tc.setting)...)).Causes[0]

			if tc.isDecided {
				assert.Equal(t, tc.setting.Path, c.Field)
				assert.Empty(t, c.Candidates)
			} else {
				assert.Empty(t, c.Field)
				assert.Len(t, c.Candidates, 3)
			}
		})
	}
}

func TestReleaseIsOneChangeWithItsCandidatesAndRollback(t *testing.T) {
	d := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{}, release()...))

	assert.Equal(t, result.Likely, d.Verdict)
	assert.Equal(t, "Helm release shop/shop has a faulty change of data.BANNER or image", d.Causes[0].Title)
	assert.Contains(t, d.Causes[0].NextSteps[0].Text, "helm rollback shop --namespace shop")

	require.Len(t, d.Changes, 1)
	assert.Len(t, d.Changes[0].OtherEdits, 2)
	assert.Contains(t, d.Changes[0].Description, "Helm release shop/shop from shop-1 to shop-2")
	assert.NotRegexp(t, "checksum|helm.sh", d.Changes[0].Description)
}

func TestRollbackNeedsARevisionAfterAnotherRelease(t *testing.T) {
	later := release()[2]
	later.Time = later.Time.Add(time.Minute)

	c := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{}, append(release(), later)...)).Causes[0]
	assert.Contains(t, c.NextSteps[0].Text, "helm history")
}

func TestFixOfAReconciledObjectIsInItsRepository(t *testing.T) {
	e := editOf("ConfigMap", "pay", 118, "data.app.yaml", "mode: a\n", "mode: b\n")
	e.Fields[0].Line = 90
	e.Released = true
	e.Source = kube.Source{
		Tool: kube.Flux, Object: objectOf(kube.KindKustomization, "apps"), Repository: "https://git/fleet", Path: "apps",
		Revision: "main@sha1:5d41402abc4b2a76b9719d911017c592a1b2c3d4",
	}

	c := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{}, e)).Causes[0]
	assert.Equal(t, "ConfigMap shop/pay has a faulty change of data.app.yaml, line 90", c.Title)
	assert.Contains(t, c.NextSteps[0].Text, `main@sha1:5d41402abc4b in https://git/fleet, under apps: restore "mode: a" in line 90 of app.yaml`)
}

func TestEditCountsFromTheStartThatTheWatcherSaw(t *testing.T) {
	s := load(t, "pay-fails")

	e := editOf("ConfigMap", "pay", 0, "data.MODE", "a", "b")
	e.Time = e.Time.Add(-72 * time.Hour)
	e.AtStart = false
	e.Started = windowTime(119)
	s.Edits = []evidence.Edit{e}

	c := diagnosisOf(t, s).Causes[0]
	assert.Equal(t, "data.MODE", c.Field)
	assert.Contains(t, c.Explanation, "later, when a container started")
}

func TestReplacedConfigMapIsBlamedByKey(t *testing.T) {
	reference := editOf("Deployment", "pay", 118, appPath+"envFrom[0].configMapRef.name", "pay-1", "pay")
	compared := editOf("ConfigMap", "pay", 118, "data.MODE", "a", "b")
	compared.Replaces = "pay-1"

	pruned := editOf("ConfigMap", "pay", 118, "data.MODE", "a", "")
	pruned.Object.Name = "pay-1"
	pruned.Operation = kube.Deleted

	d := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{}, compared, pruned, reference))
	assert.Equal(t, "data.MODE", d.Causes[0].Field)
	assert.Len(t, d.Changes, 1)
}

func TestEditOfAControllerIsFollowedToItsOrigin(t *testing.T) {
	origin := editOf("Shop", "pay", 117, "spec.theme", "dark", "light")
	origin.Fields = append(origin.Fields, kube.FieldChange{Path: "spec.bank", Before: "bank", After: "bank_v2"})

	derived := editOf("Deployment", "pay", 118, appPath+"env[URL].value", "http://bank/charge", "http://bank_v2/charge")
	derived.Controller = origin.Object
	during := evidence.Span{URL: "http://bank_v2/charge", Error: "HTTP 404"}

	c := diagnosisOf(t, withCalls(t, evidence.Span{}, during, origin, derived)).Causes[0]
	assert.Equal(t, []any{origin.Object, "spec.bank"}, []any{c.Object, c.Field})

	c = diagnosisOf(t, withCalls(t, evidence.Span{}, during, derived)).Causes[0]
	assert.Equal(t, []any{origin.Object, ""}, []any{c.Object, c.Field})
	assert.Equal(t, "Shop shop/pay made a faulty change of env[URL] in Deployment pay", c.Title)
}

func TestSecretIsNamedOnlyIfCredentialsAreRefusedAfterARestart(t *testing.T) {
	secret := evidence.Edit{Entity: "pay", AtStart: true, Started: windowTime(119), Edit: kube.Edit{
		Time: windowTime(119).UTC(), Object: objectOf("Secret", "bank-key"), Operation: kube.Restarted,
	}}

	d := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{URL: "http://bank", Error: "HTTP 401", Denied: true}, secret))
	assert.Equal(t, secret.Object, d.Causes[0].Object)
	assert.Equal(t, result.Likely, d.Verdict)

	d = diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{URL: "http://bank", Error: "HTTP 404"}, secret))
	assert.Zero(t, d.Causes[0].Object)
	assert.NotContains(t, fmt.Sprint(d.Causes[0].NextSteps, d.Changes), "bank-key")
}

func TestEditOfTheResolverReachesOnlyFailedLookups(t *testing.T) {
	corefile := editOf("ConfigMap", "coredns", 118, "data.Corefile", "cache 30\n", "cache 0\n")
	corefile.AtStart = false
	corefile.Resolver = true

	for text, want := range map[string]string{"getaddrinfo ENOTFOUND bank": "coredns", "connection refused": "pay"} {
		d := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{URL: "http://bank", Failed: true, Error: text}, corefile))
		assert.Equal(t, want, d.Causes[0].Entity, text)
	}
}

func TestUnusualFieldIsNotCleared(t *testing.T) {
	e := editOf("Deployment", "pay", 118, appPath+"readinessProbe.periodSeconds", "5", "10")

	c := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{}, e)).Causes[0]
	assert.Zero(t, c.Object)
	assert.Contains(t, fmt.Sprint(c.NextSteps), "readinessProbe.periodSeconds")
}

func TestEditExplainsTheFailuresThatFollowAnEarlierHarm(t *testing.T) {
	s := withCalls(t, evidence.Span{}, evidence.Span{}, editOf("Deployment", "pay", 130, appPath+"env[BANK].value", "bank", "bank_v2"))
	startInstance(s, "pay", 131)

	s.Traces = nil
	for window := 132; window < 140; window++ {
		addCheckout(s, window, true, evidence.Span{Entity: "pay", Failed: true, Error: "unknown bank bank_v2"})
	}

	assert.Equal(t, appPath+"env[BANK].value", diagnosisOf(t, s).Causes[0].Field)
}

func TestChartLabelIsAtFaultIfAServiceSelectsIt(t *testing.T) {
	s := loadHealthy(t)
	s.Edits = release()
	s.Problems = []evidence.Problem{problemOf("pay", kube.NoMatchingPods, objectOf("Service", "pay"), "spec.selector", 120, ledgerWindows)}
	s.Problems[0].Message = "The selector app=pay,helm.sh/chart=shop-1 matches no pod."

	assert.Equal(t, kube.TemplatePath+"metadata.labels.helm.sh/chart", diagnosisOf(t, s).Causes[0].Field)
}

func TestAnotherAddressOfTheSameServiceIsNoEvidence(t *testing.T) {
	const oldURL, newURL = "http://bank:80/charge", "http://bank.shop.svc:80/charge"

	before := evidence.Span{Peer: "bank", URL: oldURL}
	during := evidence.Span{Peer: "bank", URL: newURL, Failed: true, Error: "bank.shop.svc returned 500"}

	for name, control := range map[string]func(*evidence.Trace){
		"the callee answers": func(trace *evidence.Trace) {
			trace.Spans = append(trace.Spans, evidence.Span{Parent: 1, Entity: "bank", Kind: 2})
		},
		"other calls succeed": func(trace *evidence.Trace) {
			trace.Spans = append(trace.Spans, evidence.Span{Entity: "pay", Peer: "bank", URL: trace.Spans[1].URL})
		},
	} {
		s := withCalls(t, before, during, release(kube.FieldChange{Path: "data.BANK", Before: oldURL, After: newURL})...)
		for i := range s.Traces {
			control(&s.Traces[i])
		}

		d := diagnosisOf(t, s)
		assert.Empty(t, d.Causes[0].Field, name)
		assert.NotEqual(t, result.Confirmed, d.Verdict, name)
	}
}

func TestCommentsOfAFileAreNoSuspects(t *testing.T) {
	e := editOf("ConfigMap", "pay", 118, "data.app.conf", "# An example.\n", "# Managed by us.\n\n")
	e.Fields[0].Line = 1
	e.Fields = append(e.Fields, kube.FieldChange{Path: "data.app.conf", Line: 90, Before: "# mode a\n", After: "mode a\n"})

	d := diagnosisOf(t, withCalls(t, evidence.Span{}, evidence.Span{}, e))
	assert.Equal(t, "ConfigMap shop/pay has a faulty change of data.app.conf, line 90", d.Causes[0].Title)
	assert.Equal(t, 90, d.Changes[0].Edit.Fields[0].Line)
}

func TestCredentialRanksFirstOnlyIfTheDeniedCallsCanHaveSentIt(t *testing.T) {
	denied := evidence.Span{URL: "http://bank/charge", Error: "HTTP 401", Denied: true}

	for _, tc := range []struct {
		path, value string
		isDecided   bool
	}{
		{path: "data.API_KEY", value: kube.Mask, isDecided: true},
		{path: "data.BANK", value: "http://pay:" + kube.Mask + "@bank", isDecided: true},
		{path: "data.SENTRY_DSN", value: "https://" + kube.Mask + "@sentry.example/1"},
		{path: "data.OTEL_EXPORTER_OTLP_HEADERS", value: kube.Mask},
		{path: "data.SECRET_SANTA_THEME", value: "winter"},
	} {
		s := withCalls(t, evidence.Span{}, denied, release(kube.FieldChange{Path: tc.path, Before: tc.value, After: tc.value, Redacted: true})...)
		assert.Equal(t, tc.isDecided, diagnosisOf(t, s).Causes[0].Field == tc.path, tc.path)
	}
}

func TestSettingOfAPodRanksFirstWithItsOwnError(t *testing.T) {
	readOnly := kube.FieldChange{Path: appPath + "securityContext.readOnlyRootFilesystem", After: "true"}

	for text, want := range map[string]string{"open /tmp/a: read-only file system": readOnly.Path, "card declined": ""} {
		s := withFailedCalls(t, "pay-fails", evidence.Span{Entity: "pay", Kind: 2, Error: text})
		s.Edits = release()
		s.Edits[1].Fields = append(s.Edits[1].Fields, readOnly)
		startInstance(s, "pay", 119)

		assert.Equal(t, want, diagnosisOf(t, s).Causes[0].Field, text)
	}
}

func TestDeletionHasTheRevisionOfItsRelease(t *testing.T) {
	other := release()[2]

	deletion := evidence.Edit{Entity: "orders", Edit: kube.Edit{Time: other.Time, Object: objectOf("Service", "orders"), Operation: kube.Deleted}}
	deletion.Source = kube.Source{Tool: kube.Helm, Object: other.Source.Object, Revision: "shop-1"}

	s := load(t, "orders-down")
	s.Edits = []evidence.Edit{other, deletion}

	assert.Contains(t, diagnosisOf(t, s).Causes[0].Explanation, "was deleted (by Helm release shop/shop from shop-1 to shop-2")
}

func TestLatestOfTheEditsThatOneStartAppliesIsBlamed(t *testing.T) {
	waiting := editOf("ConfigMap", "pay", 100, "data.BANNER", "autumn", "winter")
	rollout := editOf("Deployment", "pay", 118, appPath+"env[MODE].value", "a", "b")

	s := change.WithEdits(withCalls(t, evidence.Span{}, evidence.Span{}, waiting, rollout))
	d := diagnosisOf(t, load(t, "pay-fails"))

	// The diagnosis implicates one of the changes that have the time of the start.
	start := evidence.Change{Time: windowTime(119), Kind: evidence.Config, Entity: "pay", Edit: &s.Edits[0]}
	d.Changes = []result.Change{{Change: start, Implicated: true, Assessment: "The new instances fail."}}

	c := change.Explain(s, d).Causes[0]
	assert.Equal(t, rollout.Object, c.Object)
	assert.Contains(t, fmt.Sprint(c.NextSteps), "data.BANNER")
}
