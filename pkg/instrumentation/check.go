// Package instrumentation reports which of the five questions of a diagnosis the telemetry of a service
// can answer, and which settings would help most.
//
// A Sample counts properties of spans, and Check applies one table of rules to the counts. Some rules
// correspond to those of the Instrumentation Score specification
// (https://github.com/instrumentation-score/spec). Unlike those, they tolerate rare violations, and
// they do not add up to a score.
package instrumentation

import (
	"fmt"
	"maps"
	"slices"
	"time"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Service holds the facts about a service that come from all its telemetry instead of a sample.
type Service struct {
	ID                             string
	HasTraces, HasMetrics, HasLogs bool
	// Requests counts the requests and jobs before sampling, during a period of the length Observed.
	Requests int
	Observed time.Duration
	// History is the time from its first to its last telemetry, including that before the period.
	History time.Duration
}

// facts is the input of the rules for one service.
type facts struct {
	Service
	spanCounts
	lostCalls, lostMessages, withID, unrouted count
}

// Check applies the rules to services, whose order the result keeps. The sample may contain other
// services too. Check does not modify its arguments.
func Check(services []Service, sample *Sample) *assemblyv1.CheckInstrumentationResponse {
	resp := new(assemblyv1.CheckInstrumentationResponse)
	affected := map[string][]*facts{}

	for _, s := range services {
		f := &facts{Service: s}
		if counts := sample.services[s.ID]; counts != nil {
			f.spanCounts = *counts
			f.lostCalls = sample.lostCalls(counts)
			f.lostMessages = sample.lostMessages(counts)
			f.withID, f.unrouted = countNames(counts.requests)
		}

		result := checkService(f)
		resp.Services = append(resp.Services, result)

		for _, gap := range result.GetGaps() {
			affected[gap.GetRule()] = append(affected[gap.GetRule()], f)
		}
	}

	for _, r := range rules {
		if len(affected[r.name]) > 0 {
			resp.Gaps = append(resp.Gaps, r.gap(affected[r.name]...))
		}
	}
	return resp
}

func checkService(f *facts) *assemblyv1.ServiceInstrumentation {
	result := &assemblyv1.ServiceInstrumentation{ServiceId: f.ID, SampledSpans: int64(f.spans)}
	answers := effects{who: yes, where: yes, how: yes, whichRequests: yes, whatChanged: yes}
	isUndecided := map[assemblyv1.Question]bool{}

	for _, r := range rules {
		c := r.count(f)
		if c.affected == 0 || c.share() < r.minShare {
			continue
		}

		if c.affected < r.minAffected {
			for question := range r.effects {
				isUndecided[question] = true
			}
			continue
		}

		result.Gaps = append(result.Gaps, r.gap(f))

		for question, answer := range r.effects {
			if answer == no && c.share() < most {
				answer = partly
			}

			answers[question] = max(answers[question], answer)
		}
	}

	for question := who; question <= whatChanged; question++ {
		answer := answers[question]
		if answer == yes && isUndecided[question] {
			answer = unknown
		}

		result.Questions = append(result.Questions, &assemblyv1.QuestionCoverage{Question: question, Answerable: answer})
	}
	return result
}

// gap describes the violation of r by one or more services.
func (r rule) gap(services ...*facts) *assemblyv1.InstrumentationGap {
	first := r.count(services[0])
	gap := &assemblyv1.InstrumentationGap{
		Rule: r.name, ScoreRule: r.scoreRule, Title: r.title, Questions: slices.Sorted(maps.Keys(r.effects)),
		Evidence: r.evidence, Example: first.example, ExampleTraceId: first.traceID, Fix: r.fix,
	}

	var affected, total int
	hasLanguage := map[string]bool{}

	for _, f := range services {
		c := r.count(f)
		affected += c.affected
		total += c.total
		gap.ServiceIds = append(gap.ServiceIds, f.ID)

		if fix := r.languageFixes[f.language]; fix != "" && !hasLanguage[f.language] {
			hasLanguage[f.language] = true
			gap.Fix += " " + fix
		}
	}

	if countsSpans := r.minShare > 0; countsSpans {
		gap.Evidence = fmt.Sprintf("%d of %d sampled %s", affected, total, r.evidence)
	}
	return gap
}

// QuestionText returns a question as an incident shows it, such as "Who is harmed?", or "" if it is unknown.
func QuestionText(q assemblyv1.Question) string {
	return map[assemblyv1.Question]string{
		who: "Who is harmed?", where: "Where?", how: "How?", whichRequests: "Which requests?", whatChanged: "What changed?",
	}[q]
}

// LimitsDetection reports whether a gap can keep an incident from opening.
func LimitsDetection(gap *assemblyv1.InstrumentationGap) bool {
	return slices.Contains(gap.GetQuestions(), who)
}
