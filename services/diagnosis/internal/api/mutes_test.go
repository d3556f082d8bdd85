package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

func TestMuteFollowsTheCause(t *testing.T) {
	const cart, front = "cart,namespace=shop,environment=test", "front,namespace=web"
	type (
		incident = diagnosisv1.Incident
		mutes    = []*diagnosisv1.Mute
	)
	now := time.Unix(1e9, 0)
	at := func(minutes int) *timestamppb.Timestamp {
		return timestamppb.New(now.Add(time.Duration(minutes) * time.Minute))
	}
	resolve := func(end *timestamppb.Timestamp) func(*incident) {
		return func(i *incident) { i.State, i.EndTime = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, end }
	}
	withoutCause := func(i *incident) { i.Causes, i.Namespace = nil, "" }
	blameHost := func(i *incident) {
		i.Causes[0].ServiceId = "node-1"
		i.Environment = "test"
	}
	correct := func(i *incident) { i.Feedback = &diagnosisv1.Feedback{ServiceId: front} }

	for name, test := range map[string]struct {
		mutes mutes
		edit  func(*incident)
		want  bool
	}{
		"cause":                       {mutes{{Service: "cart"}}, nil, true},
		"cause by ID":                 {mutes{{Service: cart}}, nil, true},
		"caller":                      {mutes{{Service: "front"}}, nil, false},
		"service.namespace":           {mutes{{Namespace: "shop"}}, nil, true},
		"Kubernetes namespace":        {mutes{{Namespace: "prod"}}, nil, true},
		"same name elsewhere":         {mutes{{Service: "cart", Namespace: "staging"}}, nil, false},
		"environment":                 {mutes{{Environment: "test"}}, nil, true},
		"another environment":         {mutes{{Service: "cart", Environment: "live"}}, nil, false},
		"cause without environment":   {mutes{{Environment: "test"}}, blameHost, true},
		"ended":                       {mutes{{Service: "cart", EndTime: at(0)}}, nil, false},
		"resolved during the mute":    {mutes{{Service: "cart", EndTime: at(-1)}}, resolve(at(-2)), true},
		"resolved before the mute":    {mutes{{Service: "cart"}}, resolve(at(-20)), false},
		"no cause, one service muted": {mutes{{Service: "cart"}}, withoutCause, false},
		"no cause, all muted":         {mutes{{Service: "cart"}, {Namespace: "web"}}, withoutCause, true},
		"corrected away":              {mutes{{Service: "cart"}, {Namespace: "prod"}}, correct, false},
		"corrected to":                {mutes{{Service: "front"}}, correct, true},
	} {
		i := &incident{
			State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, ServiceIds: []string{cart, front}, Namespace: "prod",
			Causes: []*diagnosisv1.Cause{{ServiceId: cart}, {ServiceId: front}},
		}
		if test.edit != nil {
			test.edit(i)
		}

		for _, m := range test.mutes {
			if m.CreateTime = at(-10); m.GetEndTime() == nil {
				m.EndTime = at(10)
			}
		}
		assert.Equal(t, test.want, report.MuteOf(i, test.mutes, now) != nil, name)
	}
}

func TestInvalidMuteNamesItsFields(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, end := range []*timestamppb.Timestamp{nil, timestamppb.New(now), timestamppb.New(now.Add(maxMuteDuration + time.Hour))} {
		assert.Regexp(t, "service.*reason.*end_time.*30 days", validateMute(&diagnosisv1.Mute{EndTime: end}, now))
	}
}

func TestMuteOfASuspectHoldsOnlyItsOwnHarm(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	mutes := []*diagnosisv1.Mute{{Service: "db", CreateTime: timestamppb.New(now.Add(-time.Hour)), EndTime: timestamppb.New(now.Add(time.Hour))}}

	for _, test := range []struct {
		verdict diagnosisv1.Verdict
		origin  string
		isHeld  bool
	}{
		{verdict: diagnosisv1.Verdict_VERDICT_LIKELY, origin: "web", isHeld: true},
		{verdict: diagnosisv1.Verdict_VERDICT_INCONCLUSIVE, origin: "db", isHeld: true},
		{verdict: diagnosisv1.Verdict_VERDICT_INCONCLUSIVE, origin: "web"},
	} {
		i := &diagnosisv1.Incident{
			State:      diagnosisv1.IncidentState_INCIDENT_STATE_OPEN,
			ServiceIds: []string{"db", "web"}, Causes: []*diagnosisv1.Cause{{ServiceId: "db"}}, Verdict: test.verdict,
			Alerts: []*diagnosisv1.IncidentAlert{{ServiceId: "web", OwnerId: test.origin}},
		}

		assert.Equal(t, test.isHeld, report.MuteOf(i, mutes, now) != nil, test)
	}
}
