package state

import (
	"cmp"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/summary"
)

type textKey struct {
	Key
	Instance string
}

// recurrence is a run of log records or events that match the text of a symptom.
type recurrence struct {
	// First and Last are the times of its records. Since and Seen are the windows in which those have arrived.
	First, Last, Since, Seen int64
	// Records is their number. Kubernetes reports a frequent event only every few minutes, but counts all occurrences:
	// FirstCount and LastCount are those counts.
	Records, FirstCount, LastCount int64
	Text                           string
}

// occurrence is a log record or an event.
type occurrence struct {
	entity, instance string
	time, count      int64
	// text states the occurrence.
	text string
}

func (t *Tracker) addLogs(in *Input) {
	for _, s := range in.Samples {
		if s.Role != summary.Log || s.Count <= 0 {
			continue
		}

		for i := range in.Symptoms {
			if symptom, line := &in.Symptoms[i], cmp.Or(s.Text, s.Template); symptom.Text != nil && symptom.Text.MatchString(line) {
				o := occurrence{entity: in.Names.Service(s.Service, s.Replica), time: s.Window, text: fmt.Sprintf("Its logs report %q.", line)}
				t.addOccurrence(symptom, o, in.End)
			}
		}
	}
}

// addOccurrence ignores an occurrence that it has seen, because a Collector may collect an event repeatedly.
func (t *Tracker) addOccurrence(symptom *Symptom, o occurrence, window int64) {
	r := entry(t.Texts, textKey{Key{o.entity, symptom.Name}, o.instance})
	if o.time <= r.Last {
		return
	}

	if elapsed(r.Last, o.time) > maxPause {
		*r = recurrence{First: o.time, Since: window, FirstCount: o.count}
	}

	r.Last = o.time
	r.Seen = window
	r.Records++
	r.LastCount = o.count
	r.Text = o.text
}

// textSigns returns the texts that have recurred for long enough.
func (t *Tracker) textSigns(in *Input) (signs []sign) {
	for key, r := range t.Texts {
		symptom := find(in.Symptoms, key.Symptom)
		if symptom == nil || elapsed(r.Seen, in.End) > maxPause {
			delete(t.Texts, key)
			continue
		}

		length := elapsed(r.First, r.Last)
		occurrences := max(r.Records, r.LastCount-r.FirstCount)

		if length >= symptom.For && (symptom.Every == 0 || length <= time.Duration(occurrences)*symptom.Every) {
			signs = append(signs, sign{Key: key.Key, instance: key.Instance, since: r.Since, text: r.Text})
		}
	}

	return signs
}
