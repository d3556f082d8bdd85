package notify

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// peers answers for ingestion and diagnosis.
type peers struct {
	grpc.ClientConnInterface
	accepted, done uint64
	rejected       ingestionv1.RejectedCount
	delay, idle    time.Duration
	damage         Damage
	err            error
}

func (p *peers) Invoke(_ context.Context, _ string, _, out any, _ ...grpc.CallOption) error {
	switch out := out.(type) {
	case *ingestionv1.ListTenantsResponse:
		out.Tenants = []*ingestionv1.Tenant{{Accepted: p.accepted, Rejected: []*ingestionv1.RejectedCount{&p.rejected}}}
	case *ingestionv1.ListDestinationsResponse:
		out.Destinations = []*ingestionv1.Destination{{Name: "logs", Done: p.done, BacklogItems: p.accepted - p.done}}
	case *diagnosisv1.ListTenantsResponse:
		out.AnalysisDelay = durationpb.New(p.delay)
		out.IdleTime = durationpb.New(p.idle)
	}
	return p.err
}

func (p *peers) serve() {
	p.done = p.accepted
	p.accepted += 100
	p.idle = 0
}

func (p *peers) reject(reason string) {
	p.rejected.Reason = reason
	p.rejected.Items++
}

// Each fault begins after a minute and lasts for the given time. want has the minutes and seconds at
// which conditions begin and end.
func TestConditions(t *testing.T) {
	for name, test := range map[string]struct {
		fault    func(*peers)
		duration time.Duration
		want     []string
	}{
		"full disk":      {func(p *peers) { p.done = p.accepted; p.reject("full") }, 10 * time.Minute, []string{"1m0s TriflowRejectingTelemetry", "12m20s"}},
		"burst":          {func(p *peers) { p.serve(); p.reject("overload") }, 20 * time.Second, nil},
		"overload":       {func(p *peers) { p.serve(); p.reject("overload") }, 3 * time.Minute, []string{"3m0s TriflowOverloaded", "5m20s"}},
		"invalid items":  {func(p *peers) { p.serve(); p.reject("malformed") }, 10 * time.Minute, nil},
		"no telemetry":   {func(p *peers) { p.done = p.accepted; p.idle += 10 * time.Second }, 6 * time.Minute, []string{"5m50s TriflowNoTelemetry", "7m0s"}},
		"ordinary pause": {func(p *peers) { p.done = p.accepted }, 20 * time.Minute, nil},
		"slow consumer":  {func(p *peers) { p.accepted += 100; p.done += 5 }, 20 * time.Minute, []string{"3m50s TriflowFallingBehind", "21m10s"}},
		"slow analysis":  {func(p *peers) { p.serve(); p.delay = time.Minute }, 2 * time.Minute, []string{"1m0s TriflowFallingBehind", "3m0s"}},
		"quarantine":     {func(p *peers) { p.serve(); p.damage.Stores = 1 }, time.Minute, []string{"1m0s TriflowStorageDamaged", "2m0s"}},
		"stopped":        {func(p *peers) { p.serve(); p.damage.StoppedRemediation = true }, time.Minute, []string{"1m0s TriflowRemediationStopped", "2m0s"}},
		"restart":        {func(p *peers) { *p = peers{err: errors.New("down")} }, time.Minute, nil},
		"service outage": {func(p *peers) { p.err = errors.New("down") }, 10 * time.Minute, []string{"3m0s TriflowServiceDown", "11m0s"}},
	} {
		t.Run(name, func(t *testing.T) {
			p, start := new(peers), time.Unix(1e9, 0)
			c := NewChecker(p, p, func() Damage { return p.damage }, start)
			var changes []string
			var last string
			for elapsed := time.Duration(0); elapsed < 30*time.Minute; elapsed += 10 * time.Second {
				p.err, p.delay = nil, 0
				p.damage = Damage{}
				if elapsed >= time.Minute && elapsed < time.Minute+test.duration {
					test.fault(p)
				} else {
					p.serve()
				}
				var names string
				for _, condition := range c.Check(t.Context(), start.Add(elapsed)) {
					names += " " + condition.Name
				}
				if names != last {
					changes = append(changes, fmt.Sprint(elapsed)+names)
				}

				last = names
			}
			require.Equal(t, test.want, changes)
		})
	}
}
