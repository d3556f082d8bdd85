package playbook

import (
	"testing"

	"github.com/stretchr/testify/require"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestFeedbackSelectsCause(t *testing.T) {
	require.Nil(t, CauseOf(nil))

	i := &diagnosisv1.Incident{Causes: []*diagnosisv1.Cause{{ServiceId: "web", Tied: true}, {ServiceId: "cart", FaultType: "bad_deploy", Version: "2", Tied: true}}}
	require.Equal(t, "web", CauseOf(i).GetServiceId())
	i.Feedback = &diagnosisv1.Feedback{ServiceId: "cart", FaultType: "bad_deploy"}
	require.Equal(t, "2", CauseOf(i).GetVersion())
	require.False(t, CauseOf(i).GetTied())
	i.Feedback.FaultType = "memory"
	require.Equal(t, "memory", CauseOf(i).GetFaultType())
	require.Empty(t, CauseOf(i).GetVersion())
}

func TestRestartObstacle(t *testing.T) {
	const cart = "cart"

	for name, tt := range map[string]struct {
		cohort  *diagnosisv1.Cohort
		suspect string
		want    string
	}{
		"all requests":    {},
		"one of its pods": {cohort: &diagnosisv1.Cohort{Key: "k8s.pod.name", Value: "cart-1", ServiceId: cart}},
		"one customer": {
			cohort: &diagnosisv1.Cohort{Key: "customer.id", Value: "initech", ServiceId: cart},
			want:   "the fault is confined to the requests with customer.id=initech",
		},
		"one pod of a caller": {
			cohort: &diagnosisv1.Cohort{Key: "k8s.pod.name", Value: "web-1", ServiceId: "web"},
			want:   "the fault is confined to the requests with k8s.pod.name=web-1",
		},
		"a dependency failed first": {suspect: "stock", want: "the fault may belong to stock"},
	} {
		cause := &diagnosisv1.Cause{ServiceId: cart, Cohort: tt.cohort, OtherSuspectId: tt.suspect}
		require.Equal(t, tt.want, RestartObstacle(nil, cause), name)
	}
}

func TestConfirmationClearsOtherSuspect(t *testing.T) {
	i := &diagnosisv1.Incident{
		Causes:   []*diagnosisv1.Cause{{ServiceId: "cart", FaultType: "down", OtherSuspectId: "stock"}},
		Feedback: &diagnosisv1.Feedback{ServiceId: "cart", FaultType: "down"},
	}
	require.Empty(t, RestartObstacle(i, CauseOf(i)))
}
