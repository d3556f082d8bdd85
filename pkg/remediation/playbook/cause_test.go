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
