package incidentview

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/phrase"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// A change has ended an incident if it is at most maxFixLead before its last symptom, or maxFixLag after it.
	maxFixLead = 3 * time.Minute
	maxFixLag  = 30 * time.Second
	// maxEndingBytes keeps the description of an edit short.
	maxEndingBytes = 120
)

// EndingChange returns the latest change of the faulty service with which a resolved incident has ended, or nil.
func EndingChange(i *diagnosisv1.Incident) *diagnosisv1.Change {
	cause := i.GetFeedback().GetServiceId()
	if cause == "" && len(i.GetCauses()) > 0 {
		cause = i.GetCauses()[0].GetServiceId()
	}

	for _, c := range slices.Backward(i.GetChanges()) {
		at := c.GetTime().AsTime()
		lead := i.GetLastTime().AsTime().Sub(at)

		isAtEnd := at.After(i.GetStartTime().AsTime()) && lead <= maxFixLead && lead >= -maxFixLag
		isAttempt := c.GetServiceId() == cause && !c.GetImplicated() && c.GetKind() != diagnosisv1.ChangeKind_CHANGE_KIND_EVENT

		if isAttempt && isAtEnd {
			return c
		}
	}

	return nil
}

// setEnding names only deploys and edits. A restart or a new replica is often the recovery itself, and not its reason.
func (b *builder) setEnding() {
	i := b.incident
	if i.GetState() != diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED || i.GetManualResolution() != nil || i.GetDisposition() != nil {
		return
	}

	c := EndingChange(i)
	name := b.name(c.GetServiceId())

	isUndone := func(earlier *diagnosisv1.Change) bool {
		return earlier.GetImplicated() && earlier.GetServiceId() == c.GetServiceId() && earlier.GetPreviousVersion() == c.GetVersion()
	}

	switch {
	case c.GetVersion() != "" && slices.ContainsFunc(i.GetChanges(), isUndone):
		b.view.Ending = "the rollback of " + name + " to " + c.GetVersion()
	case c.GetKind() == diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY:
		b.view.Ending = phrase.Join(" ", "the deploy of", name, c.GetVersion())
	case c.GetKind() == diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG, c.GetKind() == diagnosisv1.ChangeKind_CHANGE_KIND_FLAG:
		b.view.Ending = phrase.Cut(cmp.Or(c.GetDescription(), "a change of "+name), maxEndingBytes)
	}
}
