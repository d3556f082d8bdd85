package incidentcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestAvailabilityFromMTBFAndMTTR(t *testing.T) {
	code, stdout, stderr := triflow(strings.Fields("availability --mtbf 720h --mttr 30m --replicas 3")...)
	require.Zero(t, code, stderr)
	require.Equal(t, []string{
		"REPLICAS  AVAILABILITY   DOWNTIME PER YEAR",
		"1         99.93 %        6h5m0s",
		"2         99.99995 %     15.198s",
		"3         99.99999997 %  11ms",
	}, strings.Split(strings.TrimSpace(stdout), "\n"))
}

func TestAvailabilityRejectsInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--mttr 1h":                "--mttr must not be negative, got 0s and 1h0m0s",
		"--mtbf 1h --replicas 11":  "--replicas must be between 1 and 10, got 11",
		"--mtbf 1h --window=-1s":   "--window must be positive, got -1s",
		"--server http://nowhere.": "list incidents",
	} {
		code, _, stderr := triflow(append([]string{"availability"}, strings.Fields(args)...)...)
		require.NotZero(t, code)
		require.Contains(t, stderr, want)
	}
}

func TestFormatAvailability(t *testing.T) {
	for down, want := range map[float64]string{
		0: "100 %", 0.5: "50.00 %", 0.001: "99.90 %", 0.00002: "99.998 %", 1e-30: "above 99.999999999999 %",
	} {
		require.Equal(t, want, formatAvailability(down))
	}
}

func TestOutagesFromIncidents(t *testing.T) {
	start := time.Unix(1_800_000_000, 0)
	at := func(minute int) *timestamppb.Timestamp {
		return timestamppb.New(start.Add(time.Duration(minute) * time.Minute))
	}
	cause := func(service string, confidence float64, kind diagnosisv1.CauseKind) *diagnosisv1.Cause {
		return &diagnosisv1.Cause{Service: service, Confidence: confidence, Kind: kind}
	}
	const slow, contextLost = diagnosisv1.CauseKind_CAUSE_KIND_SLOW, diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST
	all := outages([]*diagnosisv1.Incident{
		{StartTime: at(50), Causes: []*diagnosisv1.Cause{{Service: "db", Tied: true}, {Service: "cart", Tied: true}, cause("front", 0.1, slow)}},
		{StartTime: at(30), EndTime: at(40), Causes: []*diagnosisv1.Cause{cause("front", 0.9, contextLost)}},
		{StartTime: at(12), EndTime: at(20), Causes: []*diagnosisv1.Cause{cause("front", 0.9, slow)}, Feedback: &diagnosisv1.Feedback{Service: "cart"}},
		{StartTime: at(10), EndTime: at(15), Causes: []*diagnosisv1.Cause{cause("cart", 0.9, slow)}},
		{StartTime: at(-9), EndTime: at(1), Causes: []*diagnosisv1.Cause{cause("cart", 0.9, slow)}},
		{StartTime: at(-9), EndTime: at(-1), Causes: []*diagnosisv1.Cause{cause("old", 0.9, slow)}},
		{StartTime: at(5), EndTime: at(6)},
	}, start, start.Add(time.Hour))
	span := func(from, until int) outage { return outage{at(from).AsTime(), at(until).AsTime()} }
	for service, want := range map[string][]outage{"cart": {span(0, 1), span(10, 20), span(50, 60)}, "db": {span(50, 60)}} {
		require.Len(t, all[service], len(want))
		for i, o := range all[service] {
			require.True(t, o.from.Equal(want[i].from) && o.until.Equal(want[i].until), "%s: %v, want %v", service, o, want[i])
		}
	}
	require.Len(t, all, 2)
}
