package follow

import (
	"bytes"
	"context"
	"encoding/gob"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/rules"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const minute = time.Minute

var checkout = harm{service: "web", route: "POST /checkout", owner: "payment", start: minute, end: 5 * minute, message: "card store is closed"}

func TestMessagesOfFaults(t *testing.T) {
	for name, tc := range map[string]struct {
		harms  []harm
		causes map[string]string
		want   []string
	}{
		"one fault pages once and resolves": {
			harms: []harm{checkout},
			want:  []string{"1m30s opened warning payment", "6m0s resolved warning payment"},
		},
		"the alert of the whole service is no news": {
			harms: []harm{checkout, {service: "web", owner: "payment", start: 2 * minute, end: 5 * minute}},
			want:  []string{"1m30s opened warning payment", "6m0s resolved warning payment"},
		},
		"the error log of a failing service is no news": {
			harms: []harm{checkout, {service: "web", owner: "web", kind: detect.NewErrorLog, start: 2 * minute, end: 5 * minute}},
			want:  []string{"1m30s opened warning payment", "6m0s resolved warning payment"},
		},
		"an error log that outlasts its fault keeps the incident open": {
			harms: []harm{checkout, {service: "web", owner: "web", kind: detect.NewErrorLog, start: minute, end: 8 * minute}},
			want:  []string{"1m30s opened warning payment", "9m0s resolved warning payment"},
		},
		"the error log of a later fault does not keep the incident open": {
			harms: []harm{
				checkout,
				{service: "web", owner: "web", kind: detect.NewErrorLog, start: minute, end: 8 * minute},
				{service: "web", route: "GET /search", owner: "search", start: 4 * minute, end: 8 * minute, message: "index is missing"},
			},
			want: []string{"1m30s opened warning payment", "6m0s resolved warning payment", "4m30s opened warning search", "9m0s resolved warning search"},
		},
		"another operation spreads": {
			harms: []harm{checkout, {service: "web", route: "GET /cart", owner: "payment", start: 3 * minute, end: 5 * minute}},
			want:  []string{"1m30s opened warning payment", "3m30s spread warning payment", "6m0s resolved warning payment"},
		},
		"an unrelated fault has its own incident": {
			harms: []harm{checkout, {service: "admin", route: "GET /", owner: "search", start: 2 * minute, end: 3 * minute}},
			want:  []string{"1m30s opened warning payment", "6m0s resolved warning payment", "2m30s opened warning search", "4m0s resolved warning search"},
		},
		"harm with the same cause joins instead of paging": {
			harms:  []harm{checkout, {service: "admin", route: "GET /", owner: "search", start: 2 * minute, end: 3 * minute}},
			causes: map[string]string{"payment": "postgres", "search": "postgres"},
			want:   []string{"1m30s opened warning postgres", "2m30s spread warning postgres", "6m0s resolved warning postgres"},
		},
		"a notice that begins to page escalates its incident": {
			harms: []harm{{service: "web", route: "GET /", owner: "search", start: minute, end: 5 * minute, pageAfter: 2 * minute}},
			want:  []string{"1m30s opened info search", "3m0s escalated warning search", "6m0s resolved warning search"},
		},
		"a notice that begins to page joins the page of its fault": {
			harms:  []harm{{service: "admin", route: "GET /", owner: "search", start: 0, end: 5 * minute, pageAfter: 3 * minute}, checkout},
			causes: map[string]string{"payment": "postgres", "search": "postgres"},
			want:   []string{"1m30s opened warning postgres", "3m0s spread warning postgres", "6m0s resolved warning postgres"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			replay := newFixture(t)
			replay.stores.causes = tc.causes
			replay.loop.judge(t, 0, 10*minute, tc.harms...)

			for _, u := range replay.loop.updates {
				u.Live = false
			}

			replay.drain()
			require.Equal(t, tc.want, replay.messages())
			require.False(t, replay.incidents()[0].GetLive())

			live := newFixture(t)
			live.stores.causes = tc.causes
			live.loop.perRead = 1
			live.loop.judge(t, 0, 10*minute, tc.harms...)

			for live.Step(t.Context()) {
				live.restart()
			}

			require.Equal(t, tc.want, live.messages(), "with a restart after each update")
			require.True(t, live.incidents()[0].GetLive())
			require.Equal(t, replay.stores.explanations, live.stores.explanations)

			for n, m := range replay.incidents()[0].GetMessages() {
				require.Equal(t, m.GetText(), live.incidents()[0].GetMessages()[n].GetText())
			}
		})
	}
}

func TestSlowFactsOfSeveralIncidentsDelayMessagesNoLongerThanOneIncident(t *testing.T) {
	search := harm{service: "search", route: "GET /search", owner: "search", start: minute, end: 5 * minute, message: "index is missing"}

	expiredReads := func(harms ...harm) (n int) {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			f.stores.hasSlowFacts = true

			f.run(0, 90*time.Second, harms...)
			require.Len(t, f.messages(), len(harms))

			n = f.stores.expiredReads
		})

		return n
	}

	require.Equal(t, expiredReads(checkout), expiredReads(checkout, search))
}

func TestFaultThatEndedDuringBacklogIsSentAsLate(t *testing.T) {
	f := newFixture(t)
	f.loop.delay = 9 * minute
	f.run(0, 10*minute, checkout)

	i := f.incidents()[0]
	require.True(t, i.GetLive())
	require.Equal(t, []string{"1m30s opened warning payment", "6m0s resolved warning payment"}, f.messages())
	require.Contains(t, i.GetMessages()[0].GetText(), "Late: Triflow was 9m0s behind its telemetry.")
	require.Equal(t, 9*minute, f.Delay())
}

func TestMuteHidesNoOtherFault(t *testing.T) {
	// The silence of web is near the harm of payment, so it would join that incident.
	silence := harm{service: "web", owner: "web", kind: detect.Silence, start: 2 * minute, end: never}
	mute := &diagnosisv1.Mute{Id: "1", Service: "payment", CreateTime: timestamppb.New(epoch), EndTime: timestamppb.New(epoch.Add(time.Hour))}

	unmuted := newFixture(t)
	unmuted.run(0, 4*minute, checkout, silence)
	require.Len(t, unmuted.incidents(), 1)

	other := newFixture(t)
	require.NoError(t, other.db.AddMute(tenantName, mute))
	other.run(0, 4*minute, checkout, silence)
	require.Equal(t, []string{"2m30s opened warning web"}, other.messages())

	same := newFixture(t)
	same.stores.causes = map[string]string{"web": "payment"}
	require.NoError(t, same.db.AddMute(tenantName, mute))
	same.run(0, 4*minute, checkout, silence)
	require.Len(t, same.incidents(), 1)
	require.Empty(t, same.messages(), "the mute covers the effects of its service")
}

func TestTwoFaultsInOneIncidentReachBothTeams(t *testing.T) {
	search := harm{service: "web", route: "GET /search", owner: "search", start: minute, end: 5 * minute, message: "index is missing"}

	f := newFixture(t)
	f.db.SetDefaultRules(rules.List{{Service: "payment", Team: "billing"}, {Service: "search", Team: "discovery"}})
	f.run(0, 2*minute, checkout, search)

	require.Equal(t, []string{"1m30s opened warning payment"}, f.messages())

	i := f.incidents()[0]
	require.Equal(t, "billing", i.GetTeam())
	require.Equal(t, []string{"discovery"}, i.GetOtherTeams())
	require.Contains(t, i.GetMessages()[0].GetText(), "Also: search has errors\nError: index is missing")

	mute := func(service string) *diagnosisv1.Mute {
		return &diagnosisv1.Mute{Service: service, CreateTime: timestamppb.New(epoch), EndTime: timestamppb.New(epoch.Add(time.Hour))}
	}

	require.Nil(t, report.MuteOf(i, []*diagnosisv1.Mute{mute("payment")}, epoch))
	require.NotNil(t, report.MuteOf(i, []*diagnosisv1.Mute{mute("payment"), mute("search")}, epoch))
}

func TestFaultThatOutlastsTheFirstOneGetsItsOwnIncident(t *testing.T) {
	search := harm{service: "web", route: "GET /search", owner: "search", start: minute, end: 12 * minute, message: "index is missing"}

	returned := checkout
	returned.start = 8 * minute
	returned.end = 12 * minute

	f := newFixture(t)
	f.run(0, 10*minute, checkout, search, returned)

	want := []string{"1m30s opened warning payment", "6m0s resolved warning payment", "6m0s opened warning search", "8m30s opened warning payment"}
	require.ElementsMatch(t, want, f.messages())
}

func TestLaterFaultDoesNotJoinACauseThatItDoesNotDependOn(t *testing.T) {
	search := harm{service: "web", route: "GET /search", owner: "search", start: 2 * minute, end: 5 * minute, message: "index is missing"}

	f := newFixture(t)
	f.stores.causes = map[string]string{"search": "payment"}
	f.run(0, 3*minute, checkout, search)

	require.Len(t, f.incidents(), 2)
}

func TestRuleMakesErrorLogPage(t *testing.T) {
	logs := harm{service: "search", owner: "search", kind: detect.NewErrorLog, end: never, pageAfter: never, message: "index is corrupt"}

	f := newFixture(t)
	f.run(0, minute, logs)
	require.False(t, dispatch.IsPaging(f.incidents()[0]))

	f.db.SetDefaultRules(rules.List{{Log: "*corrupt*", Importance: rules.Critical}})
	f.run(minute, 2*minute, logs)
	require.Equal(t, []string{"30s opened info search", "1m10s escalated critical search"}, f.messages())
}

func TestManualResolutionHoldsUntilNewSymptom(t *testing.T) {
	later := harm{service: "web", route: "GET /cart", owner: "payment", start: 3 * minute, end: never}

	f := newFixture(t)
	f.run(0, 2*minute, checkout, later)

	require.NoError(t, f.db.Edit(tenantName, f.incidents()[0].GetId(), epoch, func(r *diagnosisv1.IncidentRecord) error {
		lifecycle.Dismiss(r, &diagnosisv1.UserAction{Actor: "ann", Time: timestamppb.New(epoch)})
		return nil
	}))

	f.run(2*minute, 4*minute, checkout, later)
	require.Equal(t, []string{"1m30s opened warning payment", "2m0s resolved warning payment", "3m30s opened warning payment"}, f.messages())
}

func TestIncidentOfEarlierVersionDoesNotPageAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		harms []harm
		want  []string
	}{
		"its harm continues": {harms: []harm{checkout}, want: []string{"1m20s opened warning payment", "6m0s resolved warning payment"}},
		"its harm has ended": {want: []string{"1m20s opened warning payment", "10m0s resolved warning payment"}},
	} {
		t.Run(name, func(t *testing.T) {
			i := &diagnosisv1.Incident{
				Id: "old", StartTime: timestamppb.New(epoch.Add(minute)), Severity: diagnosisv1.Severity_SEVERITY_WARNING, Live: true,
				ServiceIds: []string{"payment", "web"}, Causes: []*diagnosisv1.Cause{{ServiceId: "payment", FaultType: "errors"}},
			}
			report.SetEnd(i, evidence.Time(at(3*minute)), true)
			dispatch.Send(i, epoch.Add(80*time.Second), false)

			f := newFixture(t)
			require.NoError(t, f.db.Commit(tenantName, f.db.View(tenantName), []lifecycle.Update{{New: &diagnosisv1.IncidentRecord{Incident: i}}}))

			f.run(0, 3*minute, tc.harms...)
			f.run(3*minute, 10*minute, tc.harms...)
			require.Equal(t, tc.want, f.messages())
		})
	}
}

func TestAlertThatLoopHasForgottenResolves(t *testing.T) {
	f := newFixture(t)
	f.run(0, 2*minute, checkout)
	f.run(2*minute, 5*minute)
	require.Equal(t, []string{"1m30s opened warning payment", "5m0s resolved warning payment"}, f.messages())
}

// Both the stored incident and the later updates have format 10, as when diagnosis is upgraded first.
func TestOpenIncidentOfFormat10Continues(t *testing.T) {
	steady := newFixture(t)
	steady.run(0, 10*minute, checkout)

	encodeGob := func(value any) []byte {
		var b bytes.Buffer
		require.NoError(t, gob.NewEncoder(&b).Encode(value))

		return b.Bytes()
	}

	f := newFixture(t)
	f.run(0, 2*minute, checkout)

	record := f.records()[0]
	alerts, err := incident.DecodeGroup(record.GetGroup().GetAlerts())
	require.NoError(t, err)

	record.Group.GobAlerts = encodeGob(alerts)
	record.Group.Alerts = nil
	require.NoError(t, f.db.Commit(tenantName, f.db.View(tenantName), []lifecycle.Update{{New: record}}))

	f.restart()
	f.loop.judge(t, 2*minute, 10*minute, checkout)

	for _, sent := range f.loop.updates {
		u, err := alert.DecodeUpdate(sent.GetData())
		require.NoError(t, err)

		sent.GobData = encodeGob(u)
		sent.Data = nil
	}

	f.drain()
	require.Equal(t, steady.messages(), f.messages())
	require.Equal(t, steady.records()[0].GetGroup().GetAlerts(), f.records()[0].GetGroup().GetAlerts())
}

func TestRedactionRemovesErrorsOfStoredAlerts(t *testing.T) {
	f := newFixture(t)
	f.run(0, 10*minute, checkout)
	require.Contains(t, string(f.records()[0].GetGroup().GetAlerts()), checkout.message)

	require.NoError(t, f.db.Redact(tenantName))
	require.NotContains(t, f.records()[0].String(), checkout.message)
}

func TestIncidentKeepsItsDiagnosisAfterItsTelemetryIsDeleted(t *testing.T) {
	f := newFixture(t)
	f.run(0, 2*minute, checkout)
	require.NoError(t, f.db.Redact(tenantName))

	explanations := f.stores.explanations

	f.run(2*minute, 10*minute, checkout)
	f.Invalidate(tenantName, evidence.Time(at(minute)))
	f.drain()

	i := f.incidents()[0]
	require.False(t, report.IsOpen(i))
	require.Equal(t, explanations, f.stores.explanations)
	require.Contains(t, i.GetWarnings(), "Some evidence was removed when the traces or logs of the tenant were deleted.")
}

func TestServiceStatesFollowOpenIncidents(t *testing.T) {
	f := newFixture(t)
	f.run(0, 2*minute, checkout)

	states, err := f.ServiceStates(tenant.NewContext(t.Context(), tenantName), f.records())
	require.NoError(t, err)

	got := map[string]diagnosisv1.HealthState{}
	for _, s := range states {
		got[s.GetService()] = s.GetState()
	}

	// A peer ID has the worst state of the entities for which it stands.
	require.Equal(t, map[string]diagnosisv1.HealthState{"payment": failing, "web": failing, "search": healthy, "sqlite": failing, "solr": healthy}, got)
}

func TestBackfillLeavesTheLiveIncidentOpen(t *testing.T) {
	const age = 48 * time.Hour

	f := newFixture(t)
	live := paymentFails(time.Minute, never)
	f.run(0, 2*time.Minute, live)

	var recording fakeLoop
	recording.judge(t, -age, 2*time.Minute-age, harm{service: "admin", route: "GET /", owner: "search", start: time.Minute - age, end: never})

	end, err := (&alert.Update{Time: at(3*time.Minute - age)}).Encode()
	require.NoError(t, err)

	updates := append(recording.updates, &evidencev1.ReadAlertsResponse_Update{Data: end, EndsBackfill: true})

	// Live updates and restarts interrupt the backfill.
	for n, u := range updates {
		u.Live = false
		u.BackfillSequence = uint64(n + 1)
		f.loop.updates = append(f.loop.updates, u)

		now := 2*time.Minute + time.Duration(n)*10*time.Second
		f.run(now, now+10*time.Second, live)
		f.restart()
	}

	require.Equal(t, []string{"-47h58m30s opened warning search", "-47h57m0s resolved warning search", "1m30s opened warning payment"}, f.messages())
	require.False(t, f.incidents()[0].GetLive())
}

func TestProgressIsKnownWhileUpdatesWait(t *testing.T) {
	f := newFixture(t)
	f.loop.perRead = 1
	f.loop.judge(t, 0, 3*time.Minute, paymentFails(time.Minute, never))

	require.True(t, f.Step(t.Context()))

	until, isWaiting := f.AnalyzedUntil(tenantName)
	require.True(t, isWaiting)
	require.Equal(t, epoch.Add(3*time.Minute), until.UTC())

	f.drain()

	_, isWaiting = f.AnalyzedUntil(tenantName)
	require.False(t, isWaiting)
}

func TestStateIsUnknownUntilThereIsABaseline(t *testing.T) {
	f := newFixture(t)

	stateAt := func(now time.Duration) diagnosisv1.HealthState {
		f.run(now-10*time.Second, now)

		states, err := f.ServiceStates(tenant.NewContext(t.Context(), tenantName), nil)
		require.NoError(t, err)

		return states[0].GetState()
	}

	require.Equal(t, unknown, stateAt(30*time.Second))
	require.Equal(t, healthy, stateAt(70*time.Second))
}

func TestSlowExplanationMakesThePageLate(t *testing.T) {
	f := newFixture(t)
	f.loop.delay = 20 * time.Second
	f.stores.before = func(context.Context) error {
		f.loop.judged += (25 * time.Second).Milliseconds() // this is the clock of the fixture
		return nil
	}

	f.run(0, 90*time.Second, checkout)
	require.Equal(t, 45*time.Second, f.incidents()[0].GetMessages()[0].GetDelay().AsDuration())
}

func TestPauseOfTheProcessMakesThePageLate(t *testing.T) {
	for pauseStart, want := range map[time.Duration]time.Duration{minute: 50 * time.Second, 110 * time.Second: 0} {
		f := newFixture(t)

		for now := time.Duration(0); now < pauseStart; now += 10 * time.Second {
			f.run(now, now+10*time.Second, checkout)
		}

		f.run(pauseStart, 110*time.Second, checkout)
		require.Equal(t, want, f.incidents()[0].GetMessages()[0].GetDelay().AsDuration())
	}
}

func TestOutageReopensAnIncidentThatAUserHasResolved(t *testing.T) {
	minor := harm{service: "web", route: "POST /checkout", owner: "payment", start: minute, end: never, surgesAt: 5 * minute}

	f := newFixture(t)
	f.run(0, 2*minute, minor)

	require.NoError(t, f.db.Edit(tenantName, f.incidents()[0].GetId(), epoch, func(r *diagnosisv1.IncidentRecord) error {
		lifecycle.Dismiss(r, &diagnosisv1.UserAction{Actor: "ann", Time: timestamppb.New(epoch)})
		return nil
	}))

	f.run(2*minute, 6*minute, minor)
	require.Equal(t, []string{"1m30s opened warning payment", "2m0s resolved warning payment", "5m0s opened warning payment"}, f.messages())
	require.Equal(t, "It was resolved by ann, but 100% of the requests are now affected.", f.incidents()[0].GetReopenReason())
}

func TestUpgradeKeepsTheAlertsAndTheSeverityOfAnOpenIncident(t *testing.T) {
	const critical = diagnosisv1.Severity_SEVERITY_CRITICAL

	logs := harm{service: "payment", owner: "payment", kind: detect.NewErrorLog, start: minute, end: never, message: "card store is closed"}

	for name, tc := range map[string]struct {
		harm      harm
		wantKinds []string
	}{
		"only an error log continues": {harm: logs, wantKinds: []string{"failed", "new_error_log"}},
		"fewer requests fail":         {harm: checkout, wantKinds: []string{"failed"}},
	} {
		t.Run(name, func(t *testing.T) {
			start, last := timestamppb.New(epoch.Add(minute)), timestamppb.New(epoch.Add(3*minute))

			i := &diagnosisv1.Incident{
				Id: "old", StartTime: start, Severity: critical, Live: true,
				ServiceIds: []string{"payment", "web"}, Causes: []*diagnosisv1.Cause{{ServiceId: "payment", FaultType: "errors"}},
				Alerts: []*diagnosisv1.IncidentAlert{
					{ServiceId: "web", Operation: "POST /checkout", OwnerId: "payment", Kind: "failed", Severity: critical, StartTime: start, LastTime: last},
				},
			}
			report.SetEnd(i, evidence.Time(at(3*minute)), true)
			dispatch.Send(i, epoch.Add(80*time.Second), false)

			f := newFixture(t)
			require.NoError(t, f.db.Commit(tenantName, f.db.View(tenantName), []lifecycle.Update{{New: &diagnosisv1.IncidentRecord{Incident: i}}}))

			f.run(0, 3*minute, tc.harm)
			f.run(3*minute, 4*minute, tc.harm)

			var kinds []string
			for _, a := range f.incidents()[0].GetAlerts() {
				kinds = append(kinds, a.GetKind())
			}

			require.Equal(t, tc.wantKinds, kinds)
			require.Equal(t, critical, f.incidents()[0].GetSeverity())
			require.Equal(t, []string{"1m20s opened critical payment"}, f.messages())
		})
	}
}
