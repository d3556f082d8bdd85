package follow

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/detect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

func TestStopDuringExplanationLosesNoPage(t *testing.T) {
	f := newFixture(t)
	ctx, stop := context.WithCancel(t.Context())

	f.stores.before = func(context.Context) error {
		stop()
		return context.Canceled
	}

	f.loop.judge(t, 0, 2*minute, checkout)
	f.Step(ctx)
	require.Empty(t, f.messages())

	f.stores.before = nil
	f.restart()
	f.drain()
	require.Equal(t, []string{"1m30s opened warning payment"}, f.messages())
}

func TestPageDoesNotDependOnExplanation(t *testing.T) {
	for name, tc := range map[string]struct {
		explain func(context.Context) error
		warning string
		// causeTime is later after a timeout, whose quick retry also counts as an explanation.
		causeTime string
	}{
		"error": {explain: func(context.Context) error { return errors.New("no summaries") }, warning: failedWarning, causeTime: "2m0s"},
		"panic": {explain: func(context.Context) error { panic("index out of range") }, warning: failedWarning, causeTime: "2m0s"},
		"slow": {warning: slowWarning, causeTime: "2m30s", explain: func(context.Context) error {
			time.Sleep(2 * explainTimeout)
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.stores.before = tc.explain

				f.run(0, 90*time.Second, checkout)
				require.Equal(t, []string{"1m30s opened warning"}, f.messages())
				require.Equal(t, []string{tc.warning}, f.incidents()[0].GetWarnings())
				require.Equal(t, "30 of 60 requests to web (POST /checkout) failed", f.incidents()[0].GetTitle())

				time.Sleep(2 * explainTimeout)

				// An abandoned explanation has read the field.
				f.stores.mu.Lock()
				f.stores.before = nil
				f.stores.mu.Unlock()

				f.run(90*time.Second, 3*minute, checkout)
				require.Equal(t, []string{"1m30s opened warning", tc.causeTime + " cause_changed warning payment"}, f.messages())
				require.Empty(t, f.incidents()[0].GetWarnings())
			})
		})
	}
}

func TestExplanationIsRepeatedAfterAFailover(t *testing.T) {
	f := newFixture(t)
	f.stores.before = func(context.Context) error { return status.Error(codes.Unavailable, "no active instance") }

	f.loop.judge(t, 0, checkout.start+fireDelay, checkout)
	f.Step(t.Context())
	require.Empty(t, f.incidents()[0].GetCauses())

	f.stores.before = nil
	f.drain()
	require.Equal(t, "payment", f.incidents()[0].GetCauses()[0].GetService())
}

func TestRetryOfAnExplanationSurvivesARestart(t *testing.T) {
	f := newFixture(t)
	f.stores.before = func(context.Context) error { return status.Error(codes.Unavailable, "no active instance") }

	f.loop.judge(t, 0, checkout.start+fireDelay, checkout)
	f.Step(t.Context())
	require.Empty(t, f.incidents()[0].GetCauses())

	f.restart()
	f.stores.before = nil
	f.drain()

	require.NotEmpty(t, f.incidents()[0].GetCauses())
	require.Equal(t, "payment", f.incidents()[0].GetCauses()[0].GetService())
}

func TestFeedbackCancelsTheRetryOfAnExplanation(t *testing.T) {
	f := newFixture(t)
	f.stores.before = func(context.Context) error { return status.Error(codes.Unavailable, "no active instance") }

	f.loop.judge(t, 0, checkout.start+fireDelay, checkout)
	f.Step(t.Context())
	require.True(t, f.records()[0].GetGroup().GetRetryDue())

	require.NoError(t, f.db.Edit(tenantName, f.incidents()[0].GetId(), epoch, func(r *diagnosisv1.IncidentRecord) error {
		r.Incident.Feedback = &diagnosisv1.Feedback{}
		return nil
	}))

	f.stores.before = nil
	f.drain()

	require.False(t, f.records()[0].GetGroup().GetRetryDue())
	require.Empty(t, f.incidents()[0].GetCauses())
}

func TestExplanationIsRepeatedAfterConsecutiveFailovers(t *testing.T) {
	f := newFixture(t)
	failovers := 4

	f.stores.before = func(context.Context) error {
		if failovers == 0 {
			return nil
		}

		failovers--
		return status.Error(codes.Unavailable, "no active instance")
	}

	f.loop.judge(t, 0, checkout.start+fireDelay, checkout)

	for range failovers {
		f.drain()
	}

	require.Zero(t, failovers)
	require.Equal(t, "payment", f.incidents()[0].GetCauses()[0].GetService())
}

func TestExplanationsAreLimited(t *testing.T) {
	page := newFixture(t)
	page.run(0, 40*minute, harm{service: "web", route: "GET /", owner: "search", end: never})
	require.Equal(t, scheduledExplanations, page.stores.explanations)

	notice := newFixture(t)
	notice.run(0, 10*minute, harm{service: "web", route: "GET /", owner: "search", end: never, pageAfter: never})
	require.Equal(t, 1, notice.stores.explanations)
}

func TestNoticeIsExplainedAgainForANewKindOfHarm(t *testing.T) {
	first := harm{service: "web", route: "GET /", owner: "search", end: never, pageAfter: never}

	for name, tc := range map[string]struct {
		kind detect.Kind
		want int
	}{
		"the same harm in another route": {kind: detect.Failed, want: 1},
		"another kind of harm":           {kind: detect.Slow, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.run(0, 10*minute, first, harm{service: "web", route: "GET /cart", owner: "search", kind: tc.kind, start: minute, end: never, pageAfter: never})

			require.Len(t, f.incidents(), 1)
			require.Equal(t, tc.want, f.stores.explanations)
		})
	}
}

func TestReportedChangeRevisesCause(t *testing.T) {
	f := newFixture(t)
	f.run(0, 10*minute, checkout)

	f.stores.causes = map[string]string{"payment": "flags"}
	f.stores.confidence = 0.95
	f.Invalidate(tenantName, evidence.Time(at(minute)))
	f.drain()
	require.Equal(t, "flags", report.FirstCause(f.incidents()[0]).GetServiceId())
}

func TestResolvedIncidentKeepsItsMostProbableCause(t *testing.T) {
	for confidence, want := range map[float64]string{0.95: "postgres", 0.4: "payment"} {
		f := newFixture(t)
		f.stores.confidence = 0.7
		f.run(0, 5*minute+50*time.Second, checkout)
		whileOpen := f.stores.explanations

		f.stores.causes = map[string]string{"payment": "postgres"}
		f.stores.confidence = confidence
		f.run(5*minute+50*time.Second, 10*minute, checkout)

		require.Equal(t, whileOpen+1, f.stores.explanations)
		require.Equal(t, []string{"1m30s opened warning payment", "6m0s resolved warning " + want}, f.messages())
	}
}

func TestIncidentKeepsItsMostProbableCauseOnceItsSymptomsHaveEnded(t *testing.T) {
	short := checkout
	short.end = 2*minute + 20*time.Second

	f := newFixture(t)
	f.stores.confidence = 0.8
	f.run(0, 2*minute+30*time.Second, short)

	explanations := f.stores.explanations

	f.stores.causes = map[string]string{"payment": "web"}
	f.stores.confidence = 0.5
	f.run(2*minute+30*time.Second, 3*minute+10*time.Second, short)

	require.Greater(t, f.stores.explanations, explanations)
	require.True(t, report.IsOpen(f.incidents()[0]))
	require.Equal(t, "payment", report.FirstCause(f.incidents()[0]).GetServiceId())
}
