package alerts

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/id"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	maxLabels     = 64
	maxLabelBytes = 256
	maxGroups     = 4
	// receivePrecision keeps a repeated notification from rewriting its alerts.
	receivePrecision = time.Hour
	// expiry is the time without a repetition after which an alert has ended. It allows a repeat_interval of a day.
	expiry = 25*time.Hour + receivePrecision
)

var fingerprintPattern = regexp.MustCompile(`^[[:alnum:]]{0,64}$`)

// IsFingerprint reports whether s is a valid fingerprint or is empty.
func IsFingerprint(s string) bool { return fingerprintPattern.MatchString(s) }

// FromWebhook returns the alerts of a valid notification. It omits Triflow's own alerts, and those that always fire.
func FromWebhook(in *diagnosisv1.ReceiveAlertsRequest, now time.Time) (received []*diagnosisv1.Alert) {
	var groups []*diagnosisv1.AlertGroup

	if key := in.GetGroupKey(); key != "" {
		groups = append(groups, &diagnosisv1.AlertGroup{Receiver: clip(in.GetReceiver()), Key: clip(key), KeyHash: fmt.Sprintf("%x", sha256.Sum256([]byte(key)))})
	}

	for _, e := range in.GetAlerts() {
		if strings.HasPrefix(e.GetLabels()["alertname"], "Triflow") || e.GetLabels()["severity"] == "none" {
			continue
		}

		a := newAlert(e, now)
		a.Groups = groups

		received = append(received, a)
	}

	return received
}

func clip(s string) string { return truncate.Valid(s, maxLabelBytes) }

func newAlert(e *diagnosisv1.ReceiveAlertsRequest_Entry, now time.Time) *diagnosisv1.Alert {
	start := e.GetStartsAt().AsTime()
	labels := e.GetLabels()

	a := &diagnosisv1.Alert{
		Id: id.New(start, crc32.ChecksumIEEE(fmt.Appendf(nil, "%q", labels))), Name: clip(labels["alertname"]), Labels: map[string]string{},
		Fingerprint: cmp.Or(e.GetFingerprint(), model.Fingerprint(model.LabelsToSignature(labels)).String()),
		Summary:     clip(cmp.Or(e.GetAnnotations()["summary"], e.GetAnnotations()["description"])),
		StartTime:   e.GetStartsAt(), FocusTime: e.GetStartsAt(), ReceiveTime: timestamppb.New(now.Truncate(receivePrecision)),
		Reason: "The diagnosis is pending.",
	}

	for _, name := range slices.Sorted(maps.Keys(labels))[:min(len(labels), maxLabels)] {
		a.Labels[clip(name)] = clip(labels[name])
	}

	if e.GetStatus() == "resolved" {
		a.EndTime = e.GetEndsAt()
	}
	if start.After(now) {
		a.FocusTime = timestamppb.New(now)
	}

	return a
}

// Repeat is the store.MergeFunc for a received alert. It keeps the diagnosis.
func Repeat(stored, next *diagnosisv1.Alert) *diagnosisv1.Alert {
	if stored == nil {
		return next
	}

	merged := proto.CloneOf(stored)
	merged.Fingerprint = next.GetFingerprint()
	merged.ReceiveTime = next.GetReceiveTime()
	merged.EndTime = next.GetEndTime()
	merged.Expired = false

	for _, g := range next.GetGroups() {
		if !slices.ContainsFunc(merged.GetGroups(), func(known *diagnosisv1.AlertGroup) bool { return proto.Equal(known, g) }) {
			merged.Groups = append(merged.Groups, g)
		}
	}

	merged.Groups = merged.GetGroups()[max(0, len(merged.GetGroups())-maxGroups):]

	return merged
}

// expiryTime returns the time after which a firing alert expires, unless it is received again.
func expiryTime(a *diagnosisv1.Alert) time.Time {
	return cmp.Or(a.GetReceiveTime(), a.GetFocusTime()).AsTime().Add(expiry)
}

// expire sets the end of a firing alert whose resolution will not come, and reports whether it did. A silence withholds that
// resolution. nextStart is the start of the next firing, or nil.
func expire(a *diagnosisv1.Alert, nextStart *timestamppb.Timestamp, now time.Time) bool {
	switch {
	case a.GetEndTime() != nil:
		return false
	case nextStart != nil:
		a.EndTime = nextStart
	case now.After(expiryTime(a)):
		a.EndTime = timestamppb.New(now)
	default:
		return false
	}

	a.Expired = true

	return true
}

// mergeExpiry is the store.MergeFunc for the result of expire. A notification that has arrived meanwhile takes precedence.
func mergeExpiry(stored, next *diagnosisv1.Alert) *diagnosisv1.Alert {
	if stored == nil || stored.GetEndTime() != nil || !proto.Equal(stored.GetReceiveTime(), next.GetReceiveTime()) {
		return nil
	}

	merged := proto.CloneOf(stored)
	merged.EndTime = next.GetEndTime()
	merged.Expired = true

	return merged
}
