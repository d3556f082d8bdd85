package diagnosis

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// message is an incident message without its details.
type message struct {
	time evidence.Time
	text string
}

// messages returns those of all incidents in the order of their times.
func (h *harness) messages() (all []message) {
	for _, i := range h.list().GetIncidents() {
		for _, m := range i.GetMessages() {
			kind := strings.TrimPrefix(m.GetKind().String(), "INCIDENT_MESSAGE_KIND_")
			all = append(all, message{evidence.TimeOf(m.GetTime().AsTime()), fmt.Sprint(kind, " ", m.GetSeverity(), " ", m.GetServiceId())})
		}
	}

	slices.SortStableFunc(all, func(a, b message) int { return int(a.time - b.time) })

	return all
}

func newLedgerHarness(t *testing.T, slow faults) *harness {
	h := newHarness(t, slow)
	h.hasLedger = true

	return h
}

// streamWindows sends each window when it ends. It calls between after each.
func (h *harness) streamWindows(from, to float64, between func(window int)) {
	const perMinute = 12

	for window := int(from * perMinute); window < int(to*perMinute); window++ {
		start, end := at(0).Add(time.Duration(window)*5*time.Second), at(0).Add(time.Duration(window+1)*5*time.Second)

		h.now = end.UTC()
		h.written = append(h.written, evidence.Range{Start: start, End: end})
		h.run(5 * time.Second)
		between(window)
	}
}

func TestReplayAndRestartsSendTheLiveMessages(t *testing.T) {
	if testing.Short() {
		t.Skip("runs hundreds of analyses in one goroutine")
	}

	slow := faults{"cart": minutes(3, 5), "mail": minutes(6, 8)}

	live := newLedgerHarness(t, slow)
	live.streamWindows(0, 9, func(int) {})

	want := live.messages()
	require.Len(t, want, 6, "each incident opens, escalates and resolves")

	crashing := newLedgerHarness(t, slow)
	crashing.streamWindows(0, 9, func(window int) {
		if window%3 == 0 {
			crashing.crash()
		}
	})
	require.Equal(t, want, crashing.messages())

	for _, parts := range [][][2]float64{{{0, 9}}, {{0, 9}, {0, 9}}, {{0, 4}, {4, 9}}, {{4, 9}, {0, 4}}} {
		replay := newLedgerHarness(t, slow)
		for _, part := range parts {
			replay.send(part[0], part[1])
		}

		require.Equal(t, want, replay.messages(), parts)
	}

	prefix := newLedgerHarness(t, slow)
	prefix.send(0, 6.5)
	require.Equal(t, want[:4], prefix.messages())
}

func TestRecordingThatHasJustEndedIsReplayed(t *testing.T) {
	slow := faults{"cart": minutes(2, 3.5)}

	old := newLedgerHarness(t, slow)
	old.send(0, 4.5)
	require.NotEmpty(t, old.messages())

	recent := newLedgerHarness(t, slow)
	recent.now = at(4.5).UTC()
	recent.inputEnd = make(chan struct{})
	close(recent.inputEnd)
	recent.crash()

	recent.send(0, 4.5)
	recent.run(30 * time.Second)
	require.Equal(t, old.messages(), recent.messages())
}

// Each successor has an empty disk.
func TestIntegrationFailoversSendTheLiveMessages(t *testing.T) {
	t.Parallel()

	db := clickhousetest.New(t).Open(t)
	slow := faults{"cart": minutes(10, 12), "mail": minutes(13, 15)}

	stream := func(h *harness, between func(window int)) []message {
		h.now = at(9).UTC()
		h.send(0, 9)
		h.run(15 * time.Second)

		h.streamWindows(9.5, 16, between)

		return h.messages()
	}

	want := stream(newLedgerHarness(t, slow), func(int) {})
	require.Len(t, want, 6)

	h := newLedgerHarness(t, slow)
	h.shared = &table.Shared{DB: db, Log: slog.New(slog.DiscardHandler), OnSuperseded: func(error) {}}
	h.crash()

	require.Equal(t, want, stream(h, func(window int) {
		if window%8 == 0 {
			h.dir = t.TempDir()
			h.crash()
		}
	}))

	stored, err := h.store.Detection(tenant.Default)
	require.NoError(t, err)
	require.NotEmpty(t, stored)
}

func TestProfilesSurviveRestartAndTheLossOfTheirTelemetry(t *testing.T) {
	h := newLedgerHarness(t, faults{"cart": minutes(120, 999)})
	h.send(0, 20)
	h.run(time.Minute)
	h.crash()

	h.expired = at(120)
	h.send(120, 125)
	h.expect("cart 120-125 OPEN")
}

func TestRewrittenHistoryRemovesItsIncident(t *testing.T) {
	h := newLedgerHarness(t, faults{"cart": minutes(3, 5)})
	h.send(0, 8)
	h.expect("cart 3-5 RESOLVED")

	id := h.latest().GetId()
	h.slow = faults{"cart": minutes(3.25, 5)}
	h.send(0, 8)
	require.Equal(t, id, h.latest().GetId())

	h.slow = nil
	h.send(0, 8)
	h.expect()
}

func TestLateDataAtTheStartOfLongIncidentReplaysAllOfIt(t *testing.T) {
	h := newLedgerHarness(t, faults{"cart": minutes(10, 100)})
	h.send(0, 110)
	h.expect("cart 10-100 RESOLVED")

	want := h.messages()

	h.send(9, 11)
	h.expect("cart 10-100 RESOLVED")
	require.Equal(t, want, h.messages())
}

func TestManualResolutionIsTheLastMessage(t *testing.T) {
	h := newLedgerHarness(t, faults{"cart": minutes(3, 5)})
	h.send(0, 4)

	_, err := h.server.ResolveIncident(t.Context(), &diagnosisv1.ResolveIncidentRequest{Id: h.latest().GetId()})
	require.NoError(t, err)

	want := h.messages()
	require.Contains(t, want[len(want)-1].text, "RESOLVED")

	h.send(4, 8)
	require.Equal(t, want, h.messages())
}

func TestOrdinaryPauseSurvivesRestart(t *testing.T) {
	h := newLedgerHarness(t, nil)
	h.now = at(30).UTC()

	for minute := 0.0; minute < 30; minute += 5 {
		h.written = append(h.written, minutes(minute, minute+2))
	}

	h.run(time.Minute)
	h.crash()

	h.run(10 * time.Minute)
	require.Zero(t, h.monitor.ShortestIdleTime())

	h.run(30 * time.Minute)
	require.Greater(t, h.monitor.ShortestIdleTime(), 5*time.Minute)
}

func TestFaultDuringLongIncidentKeepsItsMessagesWhenItIsReplayedAgain(t *testing.T) {
	h := newLedgerHarness(t, faults{"cart": minutes(10, 70), "mail": minutes(40, 43)})
	h.send(0, 80)

	want := h.messages()
	require.Len(t, want, 6)

	h.send(38, 50)
	require.Equal(t, want, h.messages())
}

func TestReplayThatDividesAnIncidentKeepsTheMessagesOfBothParts(t *testing.T) {
	first, second := faults{"cart": minutes(3, 5)}, faults{"cart": minutes(23, 26)}

	fresh := newLedgerHarness(t, first)
	fresh.slowAgain = second
	fresh.send(0, 28)
	require.Len(t, fresh.messages(), 6)

	h := newLedgerHarness(t, faults{"cart": minutes(3, 26)})
	h.send(0, 28)
	id := h.latest().GetId()

	h.slow = first
	h.slowAgain = second
	h.send(0, 28)

	h.expect("cart 23-26 RESOLVED", "cart 3-5 RESOLVED")
	require.Equal(t, fresh.messages(), h.messages())
	require.Equal(t, id, h.list().GetIncidents()[1].GetId())
}

func TestHarmThatReturnsWithLateSpansOpensOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("runs hundreds of analyses in one goroutine")
	}

	for name, spanDelay := range map[string]time.Duration{"usual delay": 10 * time.Second, "long delay": 40 * time.Second} {
		t.Run(name, func(t *testing.T) {
			h := newLedgerHarness(t, faults{"cart": minutes(3, 5)})
			h.slowAgain = faults{"cart": minutes(7, 9)}
			h.streamWindows(0, 6.5, func(int) {})

			h.spanDelay = spanDelay
			h.streamWindows(6.5, 10, func(int) {})

			h.expect("cart 7-9 OPEN", "cart 3-5 RESOLVED")
			require.Equal(t, 2, strings.Count(h.log.String(), "incident opened"))
		})
	}
}
