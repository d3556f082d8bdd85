package alerts

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// brokenSystem has no entities, and fails each diagnosis.
type brokenSystem struct {
	Analyzer
	FactReader
	at time.Time
}

func (b brokenSystem) Extent(context.Context) (evidence.Range, error) {
	return evidence.Range{Start: 1, End: evidence.TimeOf(b.at.Add(time.Hour))}, nil
}

func (brokenSystem) Entities(context.Context, evidence.Range) ([]evidence.Entity, error) {
	return nil, nil
}

func (brokenSystem) Identities(context.Context, time.Time) ([]*diagnosisv1.Identity, error) {
	return nil, nil
}

func (brokenSystem) Diagnose(context.Context, evidence.Range, string) (*diagnosisv1.DiagnoseResponse, error) {
	return nil, errors.New("too large")
}

func (brokenSystem) FaultPeriod(context.Context, diff.Scope, diff.Tone, time.Time, time.Time) (evidence.Range, error) {
	return evidence.Range{}, nil
}

func TestFailingAnalysisDoesNotBlockOlderAlerts(t *testing.T) {
	db, err := store.Open(nil, t.TempDir(), 100, func(string, string) {})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	alert := func(id string, age time.Duration, labels map[string]string) *diagnosisv1.Alert {
		start := timestamppb.New(now.Add(-age))
		return &diagnosisv1.Alert{Id: id, Labels: labels, StartTime: start, FocusTime: start, ReceiveTime: start}
	}

	// The analysis of the whole system fails. An unknown service needs none.
	alerts := []*diagnosisv1.Alert{alert("older", 30*time.Minute, map[string]string{"service": "cart"}), alert("latest", 10*time.Minute, nil)}
	require.NoError(t, db.MergeAlerts(tenant.Default, alerts, nil, func(_, received *diagnosisv1.Alert) *diagnosisv1.Alert { return received }))

	broken := brokenSystem{at: now}
	d := &Diagnoser{Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }, Analyzer: broken, Facts: broken, Store: db}

	analyzed := func() (ids []string) {
		d.Step(t.Context())

		found, _, err := db.ListAlerts(tenant.Default, "", store.MaxAlerts, func(a *diagnosisv1.Alert) bool { return a.GetAnalysisTime() != nil })
		require.NoError(t, err)

		for _, a := range found {
			ids = append(ids, a.GetId())
		}
		return ids
	}

	require.Empty(t, analyzed())
	require.Equal(t, []string{"older"}, analyzed())
}

func TestPauseEndsWhenAnAlertSettlesOrExpires(t *testing.T) {
	start := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	now := start

	db, err := store.Open(nil, t.TempDir(), 100, func(string, string) {})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	at := timestamppb.New(start)
	alert := &diagnosisv1.Alert{Id: "a", Labels: map[string]string{"service": "cart"}, StartTime: at, FocusTime: at, ReceiveTime: at, AnalysisTime: at}
	require.NoError(t, db.MergeAlerts(tenant.Default, []*diagnosisv1.Alert{alert}, nil, func(_, received *diagnosisv1.Alert) *diagnosisv1.Alert { return received }))

	system := brokenSystem{at: start}
	d := &Diagnoser{Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return now }, Analyzer: system, Facts: system, Store: db}

	// The first step may write, and the second begins a pause.
	stepAt := func(age time.Duration) *diagnosisv1.Alert {
		now = start.Add(age)
		d.Step(t.Context())
		d.Step(t.Context())

		found, _, err := db.ListAlerts(tenant.Default, "", 1, nil)
		require.NoError(t, err)

		return found[0]
	}

	stepAt(time.Second)
	require.Equal(t, start.Add(margin), d.pauses[tenant.Default].end)

	require.Equal(t, start.Add(margin), stepAt(margin).GetAnalysisTime().AsTime())
	require.Equal(t, start.Add(expiry), d.pauses[tenant.Default].end)

	require.True(t, stepAt(expiry+time.Second).GetExpired())
}
