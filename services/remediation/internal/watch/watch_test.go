package watch

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// openIncidents implements Diagnosis. It is keyed by tenant.
type openIncidents map[string][]*diagnosisv1.Incident

func (o openIncidents) ListTenants(context.Context, *diagnosisv1.ListTenantsRequest, ...grpc.CallOption) (*diagnosisv1.ListTenantsResponse, error) {
	out := &diagnosisv1.ListTenantsResponse{}
	for name := range o {
		out.Tenants = append(out.Tenants, name)
	}
	return out, nil
}

func (o openIncidents) ListIncidents(ctx context.Context, in *diagnosisv1.ListIncidentsRequest, _ ...grpc.CallOption) (*diagnosisv1.ListIncidentsResponse, error) {
	if in.GetState() != diagnosisv1.IncidentState_INCIDENT_STATE_OPEN {
		return nil, nil
	}
	return &diagnosisv1.ListIncidentsResponse{Incidents: o[tenant.FromContext(ctx)]}, nil
}

func TestSlowPlanningDelaysNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast := &diagnosisv1.Incident{Id: "fast"}
		open := openIncidents{"acme": {{Id: "slow"}, fast}}
		for i := range 2 * parallelIncidents {
			open["busy"] = append(open["busy"], &diagnosisv1.Incident{Id: fmt.Sprint(i)})
		}
		var notified, blocked, calls atomic.Int32
		var offset time.Duration
		release := make(chan struct{})
		w := New(Deps{
			Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return time.Now().Add(offset) }, Diagnosis: open,
			Tenants: func() []string { return nil },
			Plans:   func(string) []*remediationv1.Remediation { return nil },
			Notify: func(context.Context, []*diagnosisv1.Incident, []*remediationv1.Remediation) error {
				notified.Add(1)
				return nil
			},
			Reconcile: func(_ context.Context, id string) (string, error) {
				if id == "fast" {
					return fmt.Sprint("call ", calls.Add(1)), nil
				}
				blocked.Add(1)
				<-release
				return "", nil
			},
		})
		poll := func() string {
			require.NoError(t, w.poll(t.Context()))
			synctest.Wait()
			return w.NoPlanReason("acme", "fast")
		}
		require.Equal(t, "call 1", poll())
		require.Equal(t, "call 1", poll(), "nothing has changed")

		fast.Verdict = diagnosisv1.Verdict_VERDICT_CONFIRMED
		require.Equal(t, "call 2", poll())

		offset = refreshInterval
		require.Equal(t, "call 3", poll())
		require.EqualValues(t, 4*len(open), notified.Load())
		require.EqualValues(t, 1+parallelIncidents, blocked.Load())
		require.Empty(t, w.NoPlanReason("busy", "fast"))

		close(release)
		synctest.Wait()
		clear(open)
		poll()
		require.Empty(t, w.tasks)
	})
}

// revisedIncidents counts the calls of ListIncidents, and has a revision.
type revisedIncidents struct {
	openIncidents
	revision uint64
	lists    int
}

func (r *revisedIncidents) ListTenants(context.Context, *diagnosisv1.ListTenantsRequest, ...grpc.CallOption) (*diagnosisv1.ListTenantsResponse, error) {
	return &diagnosisv1.ListTenantsResponse{Tenants: []string{"acme"}, Revisions: map[string]uint64{"acme": r.revision}}, nil
}

func (r *revisedIncidents) ListIncidents(ctx context.Context, in *diagnosisv1.ListIncidentsRequest, _ ...grpc.CallOption) (*diagnosisv1.ListIncidentsResponse, error) {
	if in.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN {
		r.lists++
	}

	return r.openIncidents.ListIncidents(ctx, in)
}

func TestIncidentsAreListedAgainAfterAWriteOrTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		diagnosis := &revisedIncidents{openIncidents: openIncidents{"acme": {{Id: "first"}}}, revision: 1}

		var notified []*diagnosisv1.Incident

		w := New(Deps{
			Log: slog.New(slog.DiscardHandler), Now: time.Now, Diagnosis: diagnosis,
			Tenants:   func() []string { return nil },
			Plans:     func(string) []*remediationv1.Remediation { return nil },
			Reconcile: func(context.Context, string) (string, error) { return "", nil },
			Notify: func(_ context.Context, incidents []*diagnosisv1.Incident, _ []*remediationv1.Remediation) error {
				notified = incidents
				return nil
			},
		})

		poll := func(wantLists, wantIncidents int) {
			t.Helper()

			notified = nil

			require.NoError(t, w.poll(t.Context()))
			synctest.Wait()
			require.Equal(t, wantLists, diagnosis.lists)
			require.Len(t, notified, wantIncidents)
		}

		poll(1, 1)
		poll(1, 1)

		diagnosis.openIncidents["acme"] = []*diagnosisv1.Incident{{Id: "second"}, {Id: "first"}}
		diagnosis.revision++
		poll(2, 2)

		time.Sleep(10 * time.Second)
		poll(3, 2)

		// An older server has no revisions.
		diagnosis.revision = 0
		poll(4, 2)
		poll(5, 2)
	})
}
