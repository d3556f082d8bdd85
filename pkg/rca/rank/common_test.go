package rank

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestFailedLookupsOfSeveralNamesAreOneFault(t *testing.T) {
	for destinations, want := range map[int]string{1: "api0/dns_failure", 3: "DNS resolver 10.96.0.10:53/dns_failure"} {
		s := new(scenario)
		for i := range destinations {
			caller, callee := fmt.Sprint("web", i), fmt.Sprint("api", i)
			text := "dial tcp: lookup " + callee + " on 10.96.0.10:53: server misbehaving"
			s.with(symptom.Errors, caller).with(symptom.CallErrors, caller+">"+callee).
				add(symptom.ErrorOrigin, callee, symptom.Observation{Strength: 1, Score: 1 / float64(destinations), ErrorText: text})
		}

		d := s.rank()
		require.Equal(t, want, label(d))
		require.Empty(t, d.Concurrent)
	}
}

// colocated returns six services on one host, each of which has its own caller.
func colocated() *scenario {
	s := new(scenario)
	s.snapshot.Entities = []evidence.Entity{{ID: "vm", Kind: evidence.Host}, {ID: "other-vm", Kind: evidence.Host}}
	for i := range 6 {
		id := fmt.Sprint("api", i)
		s.snapshot.Entities = append(s.snapshot.Entities, evidence.Entity{ID: id, Instances: []evidence.Instance{{ID: id, Host: "vm", Seen: testWindow.Fault}}})
		s.add(symptom.CallLatency, fmt.Sprint("web", i, ">", id), symptom.Observation{})
	}
	return s
}

func TestSaturatedHostIsOneFault(t *testing.T) {
	const services = "api0 api1 api2 api3 api4 api5"
	slow := func() *scenario { return colocated().with(symptom.Latency, services).with(symptom.SelfTime, services) }
	d := slow().with(symptom.CPU, "vm").rank()
	require.Equal(t, "Node vm is faulty", d.Causes[0].Title)
	require.Equal(t, knowledge.CPU, d.Causes[0].Mechanism)
	require.Empty(t, d.Concurrent)

	d = slow().with(symptom.CPU, "vm api3").rank()
	require.Equal(t, "api3/cpu", label(d), "the service uses the CPU of the host")
	require.NotEqual(t, Confirmed, d.Verdict)
}

func TestHostExplainsOnlyWhatRunsOnIt(t *testing.T) {
	s := colocated().with(symptom.Latency, "api0").with(symptom.Network, "other-vm")
	require.Equal(t, "api0/unknown", label(s.rank()))
}

func TestExitPointsToItsDependency(t *testing.T) {
	const refused = "panic: dial tcp 10.0.0.7:11211: connect: connection refused"
	for _, test := range []struct{ callee, message, want string }{
		{"memcached@10.0.0.7:11211", refused, "memcached@10.0.0.7:11211/unavailable_dependency"},
		{"unidentified memcache dependency of pay", refused, "unidentified dependency of pay/unavailable_dependency"},
		{"unidentified memcache dependency of pay", "panic: index out of range", "pay/down"},
		{"api", refused, "pay/down"},
	} {
		s := shop().failingAPI().with(symptom.CallErrors, "api>pay").with(symptom.Unanswered, "api>pay").
			add(symptom.ErrorLogs, "pay", symptom.Observation{Strength: 1, Score: 8, ErrorText: test.message})
		if test.callee != "api" {
			s.snapshot.Entities = append(s.snapshot.Entities, evidence.Entity{ID: test.callee, Kind: evidence.External})
			s.snapshot.Edges = append(s.snapshot.Edges, evidence.Edge{Caller: "pay", Callee: test.callee})
		}

		d := s.rank()
		require.Equal(t, test.want, label(d))
		if test.message == refused {
			require.Equal(t, Likely, d.Verdict)
		}
	}
}

func TestConnectionErrorsPointToAnUntracedDependency(t *testing.T) {
	for perSecond, want := range map[float64]string{4: "unidentified dependency of pay/unavailable_dependency", 0.1: "pay/errors"} {
		s := shop().failingPay("HTTP 500").add(symptom.TrafficUp, "pay", symptom.Observation{Before: 10, During: 10}).
			add(symptom.ErrorLogs, "pay", symptom.Observation{Strength: 1, Score: 50, During: perSecond, ErrorText: "Connection to 10.0.4.10:5432 refused."})
		d := s.rank()
		require.Equal(t, want, label(d))
		require.Empty(t, d.Concurrent)
	}
}
