package incidentcmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestAvailabilityFromMTBFAndMTTR(t *testing.T) {
	code, stdout, stderr := triflow(strings.Fields("availability --mtbf 30d --mttr 30m --replicas 3")...)
	require.Zero(t, code, stderr)
	require.Equal(t, []string{
		"Assumed, not observed: MTBF 30d, MTTR 30m and independent failures.",
		"",
		"REPLICAS  AVAILABILITY   DOWNTIME PER YEAR",
		"1         99.93 %        6h5m",
		"2         99.99995 %     15.198s",
		"3         99.99999997 %  11ms",
	}, strings.Split(strings.TrimSpace(stdout), "\n"))
}

func TestAvailabilityRejectsInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--mttr 1h":                "must both be positive, got 0s and 1h",
		"--mtbf 1d":                "must both be positive, got 1d and 0s",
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
	incidents := []*diagnosisv1.Incident{
		{StartTime: at(50), Causes: []*diagnosisv1.Cause{{Service: "db", Tied: true}, {Service: "cart", Tied: true}, cause("front", 0.1, slow)}},
		{StartTime: at(30), EndTime: at(40), Causes: []*diagnosisv1.Cause{cause("front", 0.9, contextLost)}},
		{StartTime: at(12), EndTime: at(20), Causes: []*diagnosisv1.Cause{cause("front", 0.9, slow)}, Feedback: &diagnosisv1.Feedback{Service: "cart"}},
		{StartTime: at(10), EndTime: at(15), Causes: []*diagnosisv1.Cause{cause("cart", 0.9, slow)}},
		{StartTime: at(-9), EndTime: at(1), Causes: []*diagnosisv1.Cause{cause("cart", 0.9, slow)}},
		{StartTime: at(-9), EndTime: at(-1), Causes: []*diagnosisv1.Cause{cause("old", 0.9, slow)}},
		{StartTime: at(5), EndTime: at(6)},
	}

	for _, i := range incidents {
		i.Impact = &diagnosisv1.Impact{Requests: 100, FailedRequests: 50}
	}

	onlySlow := &diagnosisv1.Impact{Requests: 100, SlowedRequests: 100}
	incidents = append(incidents, &diagnosisv1.Incident{StartTime: at(5), Impact: onlySlow, Causes: []*diagnosisv1.Cause{cause("pricing", 0.9, slow)}})
	all := outages(incidents, period{start, start.Add(time.Hour)})
	require.Equal(t, 5*time.Minute, all["db"][0].downtime)

	span := func(from, until int) period { return period{at(from).AsTime(), at(until).AsTime()} }
	for service, want := range map[string][]period{"cart": {span(0, 1), span(10, 20), span(50, 60)}, "db": {span(50, 60)}} {
		require.Len(t, all[service], len(want))

		for i, o := range all[service] {
			require.True(t, o.from.Equal(want[i].from) && o.until.Equal(want[i].until), "%s: %v, want %v", service, o, want[i])
		}
	}
	require.Len(t, all, 2)
}

// serveHistory serves incidents and services whose first telemetry has the given age in minutes.
// Half of the requests fail during an outage. Requests arrived except between the ages gap[0] and gap[1].
func serveHistory(t *testing.T, ages map[string]int, gap [2]int, outages map[string][][2]int) string {
	now := time.Now().Truncate(time.Second)
	ago := func(minutes int) *timestamppb.Timestamp {
		return timestamppb.New(now.Add(-time.Duration(minutes) * time.Minute))
	}
	entities, incidents := new(assemblyv1.ListEntitiesResponse), new(diagnosisv1.ListIncidentsResponse)

	for service, age := range ages {
		entities.Entities = append(entities.Entities, &assemblyv1.Entity{ServiceIds: []string{service}, FirstSeenTime: ago(age), LastSeenTime: ago(0)})
		for _, o := range outages[service] {
			incidents.Incidents = append(incidents.Incidents, &diagnosisv1.Incident{
				StartTime: ago(o[0]), EndTime: ago(o[1]), Causes: []*diagnosisv1.Cause{{Service: "name", ServiceId: service}},
				Impact: &diagnosisv1.Impact{Requests: 100, FailedRequests: 50},
			})
		}
	}

	mux := http.NewServeMux()
	for path, resp := range map[string]proto.Message{
		"/triflow.assembly.v1.AssemblyService/ListEntities": entities, "/triflow.diagnosis.v1.DiagnosisService/ListIncidents": incidents,
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			body, _ := proto.Marshal(resp)
			w.Header().Set("Content-Type", "application/proto")
			w.Write(body)
		})
	}
	mux.HandleFunc("/prometheus/api/v1/query_range", func(w http.ResponseWriter, r *http.Request) {
		number := func(name string) int64 {
			n, _ := strconv.ParseInt(r.FormValue(name), 10, 64)
			return n
		}
		var values []string
		for at := number("start"); at <= number("end"); at += number("step") {
			if at <= ago(gap[0]).GetSeconds() || at > ago(gap[1]).GetSeconds() {
				values = append(values, fmt.Sprintf(`[%d,"1"]`, at))
			}
		}
		fmt.Fprintf(w, `{"data":{"result":[{"metric":{},"values":[%s]}]}}`, strings.Join(values, ","))
	})
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	return srv.URL
}

func TestAvailabilityCountsOnlyObservedTime(t *testing.T) {
	for name, tc := range map[string]struct {
		ages    map[string]int
		gap     [2]int
		outages map[string][][2]int
		want    []string
	}{
		"no data":   {want: []string{"Too little data: no requests were observed in the last 30d."}},
		"no outage": {ages: map[string]int{"cart": 11}, want: []string{"Observed 11m of the last 30d", "No incident"}},
		"new installation": {
			ages: map[string]int{"cart": 11}, outages: map[string][][2]int{"cart": {{5, 4}}},
			want: []string{"Observed 11m of the last 30d", "Too little data", "cart 11m 1 30s 95.45 % - -", "need at least 3"},
		},
		"server stopped during an outage": {
			ages: map[string]int{"cart": 300}, gap: [2]int{290, 10}, outages: map[string][][2]int{"cart": {{291, 9}}},
			want: []string{"Observed 20m of", "cart 20m 1 1m 95.00 % - -"},
		},
		"new service": {
			ages: map[string]int{"front": 2000, "cart": 100}, outages: map[string][][2]int{"cart": {{90, 86}, {50, 47}, {20, 17}}},
			want: []string{"Observed 1d9h20m of", "cart 1h40m 3 5m 95.00 % 30m 3m20s", "Assumed, not observed: 2 replicas that fail independently. SERVICE AVAILABILITY cart 99.7"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			code, stdout, stderr := triflow("availability", "--replicas", "2", "--server", serveHistory(t, tc.ages, tc.gap, tc.outages))
			require.Zero(t, code, stderr)

			for _, want := range tc.want {
				require.Contains(t, strings.Join(strings.Fields(stdout), " "), want)
			}
		})
	}
}
