package playbook

import (
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// CauseOf returns the cause that a user stated, else the most probable one, else nil.
func CauseOf(incident *diagnosisv1.Incident) *diagnosisv1.Cause {
	f := incident.GetFeedback()
	for _, c := range incident.GetCauses() {
		if f == nil {
			return c
		}
		if c.GetServiceId() == f.GetServiceId() && c.GetFaultType() == f.GetFaultType() {
			c = proto.CloneOf(c)
			c.Confidence, c.Tied = 1, false
			return c
		}
	}
	if f == nil {
		return nil
	}
	return &diagnosisv1.Cause{
		Service: f.GetService(), ServiceId: f.GetServiceId(), Kind: f.GetKind(), Mechanism: f.GetKind(), FaultType: f.GetFaultType(),
		Confidence: 1, Explanation: "A user identified " + f.GetService() + " as the cause.", NextSteps: incidentreport.NextSteps(incident),
	}
}

// EditOf returns the edit of a Kubernetes object that the incident implicates in cause, or nil.
func EditOf(incident *diagnosisv1.Incident, cause *diagnosisv1.Cause) *diagnosisv1.Change {
	for _, c := range incident.GetChanges() {
		if c.GetImplicated() && c.GetObject() != nil && proto.Equal(c.GetObject(), cause.GetObject()) {
			return c
		}
	}
	return nil
}
