package detect

import (
	"regexp"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/summary"
)

// countLog keeps the warnings and errors of a window, and the lines of an access log that report an error.
func (w *window) countLog(s *summary.Sample) {
	isTrouble := s.Outcome >= summary.Warning || s.Status != "" && s.Status != "404"
	if !isTrouble && w.profile.FirstOrdinaryLog == 0 {
		w.profile.startLogs(w.End)
	}

	if !isTrouble || s.Count <= 0 {
		return
	}

	if service := w.profile.service(s.Service, w.End); service != nil {
		service.Last = w.End

		if c := w.serviceCounts(service); len(c.logs) < maxKinds {
			c.logs = append(c.logs, s)
		}
	}
}

// startLogs records the first log record that is no warning or error. The export of logs may only just have begun, so the earlier
// windows do not show which errors are usual.
func (p *Profile) startLogs(now int64) {
	p.FirstOrdinaryLog = now

	for _, s := range p.Services {
		if len(s.Logs) == 0 {
			s.Windows = 0
		}
	}
}

// isLearningLogs reports whether the logs have begun after the other telemetry, and have no baseline yet.
func (w *window) isLearningLogs() bool {
	first := w.profile.FirstOrdinaryLog
	return elapsed(w.profile.Services[0].First, first) > warmUp && elapsed(first, w.End) < warmUp+LearningDelay
}

// messageOf returns a hash of what tells a log record from the others. The lines of an access log differ only in their status.
func messageOf(s *summary.Sample) uint64 {
	switch {
	case s.Status != "":
		return xxhash.Sum64String(s.Status)
	case s.Template == summary.Overflow:
		return xxhash.Sum64String(s.Name)
	}

	return xxhash.Sum64String(s.Template)
}

func (s *service) isRare(message uint64) bool {
	return s.Logs[message] < rareLogShare*max(1, s.Windows)
}

func (s *service) learnLogs(logs []*summary.Sample, learning Learning) {
	if len(logs) == 0 {
		return
	}

	hasRare := false
	isLearned := map[uint64]bool{}

	for _, l := range logs {
		message := messageOf(l)
		isAllowed := learning.allows(NewErrorLog) || !s.isRare(message)

		if isAllowed && !isLearned[message] {
			hasRare = hasRare || s.isRare(message)
			isLearned[message] = true

			addTo(&s.Logs, message, 1)
		}
	}

	if hasRare {
		s.LogWindows++
	}
}

// testLogs tests whether more windows have a rare warning or error of one variant, which is Minor or empty. Each has its own
// test, so that the first record of a fault does not make hours of minor records page. It returns nil for a service that has
// just appeared, because all of its messages are new.
func (w *window) testLogs(s *service, c *serviceCounts, variant string) *Observation {
	if s.Clock < float64(warmUp.Milliseconds()/stepMillis) && w.profile.Services[0].First+stepMillis >= s.First {
		return nil
	}

	if w.isLearningLogs() {
		return nil
	}

	harm := Harm{Kind: NewErrorLog, Owner: s.ID, Variant: variant}
	o := &Observation{Subject: Subject{Operation{Class: Entity, Service: s.ID}, harm}, PageAfter: logPageTime}
	o.Requests = 1

	for _, l := range c.logs {
		if !s.isRare(messageOf(l)) || w.variantOfLog(s, l) != variant {
			continue
		}

		o.Harmed = 1
		o.Time = max(o.Time, l.Window)

		if len(o.Examples) < maxExamples {
			o.Examples = append(o.Examples, Example{Key: l.Key, Count: l.Count, Trace: l.Trace})
		}
	}

	// The spans of hidden failures show how many requests they concern.
	if variant == Minor || w.End-s.LastHiddenFailure < logPageTime.Milliseconds() {
		o.PageAfter = Never
	}

	o.bernoulli(normalShare(ratio(s.LogWindows, max(s.Windows, 1/logFloor)), logFloor))

	return o
}

// variantOfLog returns Minor for a record that reports no failed work, if spans show whether the requests to its service succeed.
func (w *window) variantOfLog(s *service, l *summary.Sample) string {
	if reportsFailedWork(l) || w.profile.byKey[Operation{Class: Request, Service: s.ID}] == nil {
		return ""
	}

	return Minor
}

// exceptionClass matches the name of an exception in Java, .NET, Python, JavaScript, Ruby and PHP.
var exceptionClass = regexp.MustCompile(`[a-zA-Z](Exception|Error)\b`)

// reportsFailedWork reports whether a log record stands for a request or a job that has failed: it has an error status, belongs to a
// trace, or names an exception.
func reportsFailedWork(l *summary.Sample) bool {
	return l.Status != "" || !l.Trace.IsZero() || exceptionClass.MatchString(l.Template)
}
