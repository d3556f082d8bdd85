package rank

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestStoppedServiceQuotesItsLastError(t *testing.T) {
	type record struct {
		entity, text string
		severity     int
		seconds      []int // since the start of the fault
	}
	const unanswered, silence = symptom.Unanswered, symptom.Silence
	for _, c := range []struct {
		name    string
		kind    symptom.Kind
		records []record
		want    string
	}{
		{"logged once", unanswered, []record{{"pay", "panic", 21, []int{10}}}, "panic"},
		{"just before the fault", unanswered, []record{{"pay", "panic", 21, []int{-5}}}, "panic"},
		{"long before the fault", silence, []record{{"pay", "panic", 21, []int{-70}}}, "EOF"},
		{"also in the baseline", silence, []record{{"pay", "panic", 21, []int{-70, 10}}}, "EOF"},
		{"another service", silence, []record{{"web", "panic", 21, []int{10}}}, "EOF"},
		{"error of a running service", unanswered, []record{{"pay", "broken pipe", 17, []int{10}}}, "EOF"},
		{"warning", silence, []record{{"pay", "slow", 13, []int{0}}}, "EOF"},
		{"last error", silence, []record{{"pay", "KeyError", 17, []int{0}}, {"pay", "retry", 17, []int{-20, -10}}}, "KeyError"},
		{"error after the restart", silence, []record{{"pay", "KeyError", 17, []int{0}}, {"pay", "cold cache", 17, []int{70}}}, "KeyError"},
		{"fatal before an error", silence, []record{{"pay", "panic", 21, []int{-5}}, {"pay", "flush failed", 17, []int{0}}}, "panic"},
		{"most frequent", unanswered, []record{{"pay", "panic", 21, []int{0, 10}}, {"pay", "killed", 21, []int{20}}}, "panic"},
		{"crash loop", "crash_loop", []record{{"pay", "KeyError", 17, []int{-150, -100, 70}}}, "KeyError"},
	} {
		s := shop().failingAPI().with(symptom.CallErrors, "api>pay").
			add(unanswered, "api>pay", symptom.Observation{Strength: 1, Score: 10, ErrorText: "EOF"})
		if c.kind != unanswered {
			s.add(c.kind, "pay", symptom.Observation{Strength: 1, Score: 10, Onset: faultStart})
		}

		for _, r := range c.records {
			series := evidence.Series{Entity: r.entity, Name: r.text, Signal: evidence.LogRecords}
			for _, second := range r.seconds {
				series.Times = append(series.Times, faultStart.Add(time.Duration(second)*time.Second))
				series.Values = append(series.Values, 0.2)
			}

			s.snapshot.Series = append(s.snapshot.Series, series)
			s.snapshot.Templates = append(s.snapshot.Templates, evidence.Template{ID: r.text, Entity: r.entity, Severity: r.severity, Example: r.text})
		}
		assert.Equal(t, c.want, s.rank().Causes[0].ErrorText, c.name)
	}
}
