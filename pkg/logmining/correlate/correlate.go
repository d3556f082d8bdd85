// Package correlate attributes log records to a trace.
//
// A record that contains a trace ID belongs to that trace. Any other record was written by the trace,
// by a concurrent request or by background work. Each of these hypotheses gets a weight, which is a
// prior from entity and time multiplied by likelihood ratios for keywords and errors. The confidence
// is the trace's share of the total, so n indistinguishable requests get about 1/n each.
package correlate

import (
	"slices"
	"time"
)

// Prior weights, relative to a request that is active on the record's instance.
const (
	serviceWeight    = 0.5   // active in the service, but the instance is unknown
	backgroundWeight = 0.1   // work outside any request
	inactiveWeight   = 0.002 // not active in the service at that time
)

const (
	// errorRatio is how much more likely a failed span is to log an error than a successful one.
	errorRatio = 10
	// minKeywordRatio is the evidence that a match by keywords alone requires.
	minKeywordRatio = 30
	// wordsRatio is the evidence of such a match if it has no identifier. Words describe a kind of
	// request or failure, which other requests share.
	wordsRatio = 3
	// textConfidence allows for records that only refer to a trace.
	textConfidence = 0.99
	// maxInferred keeps inferred matches below matches by ID.
	maxInferred = 0.95
	// tolerance allows for timestamps with millisecond precision.
	tolerance = time.Millisecond
)

// Method is the basis of a match.
type Method int

// Methods, strongest first.
const (
	ByTraceID       Method = iota + 1 // the record's trace ID field
	ByTraceIDInText                   // the trace ID in the body or an attribute
	ByInstance                        // a span was active on the record's instance
	ByService                         // a span was active in its service
	ByKeywords                        // only rare tokens are shared
)

// Entity is a service ID and an instance, which is empty if unknown.
type Entity struct{ Service, Instance string }

// Includes reports whether e and other may be the same process.
func (e Entity) Includes(other Entity) bool {
	unknownInstance := e.Instance == "" || other.Instance == ""
	return e.Service == other.Service && (unknownInstance || e.Instance == other.Instance)
}

// Trace is a set of spans. IDs are in lower-case hex.
type Trace struct {
	ID    string
	Spans []Span
}

// Span is one operation of a trace, timed by the clock of its entity.
type Span struct {
	Entity
	ID         string
	Start, End time.Time
	Failed     bool
	Outgoing   bool   // a client or producer span
	Text       string // attribute values and error messages
}

// Record is a log record. TraceID and SpanID may be empty.
type Record struct {
	Entity
	TraceID, SpanID string
	Time            time.Time
	Error           bool
	Text            string // body and attributes
}

// Input describes a trace and the activity around it.
type Input struct {
	Trace Trace
	// Others holds the known traces that were active at the time of any record.
	Others []Trace
	// Concurrency is the mean number of active requests, including those that sampling dropped.
	Concurrency map[Entity]float64
	// Records holds the candidates. They also determine which tokens are rare.
	Records []Record
}

// Match attributes a record to the trace.
type Match struct {
	Record     int // index in Input.Records
	Method     Method
	SpanID     string  // empty if unknown
	Confidence float64 // estimated probability that the record belongs to the trace
	Keywords   []string
}

// Correlate returns the matches in the order of in.Records. It does not modify its input.
func Correlate(in Input) []Match {
	c := correlator{own: newIndex(in.Trace), corpus: newCorpus(in.Records), concurrency: in.Concurrency}
	for _, t := range in.Others {
		c.others = append(c.others, newIndex(t))
	}
	var matches []Match
	for i := range in.Records {
		if m := c.match(&in.Records[i], c.corpus.tokens[i]); m.Method != 0 {
			m.Record = i
			matches = append(matches, m)
		}
	}
	return matches
}

type correlator struct {
	own         index
	others      []index
	corpus      corpus
	concurrency map[Entity]float64
}

// match returns the zero Match if r does not match.
func (c *correlator) match(r *Record, tokens []string) Match {
	switch {
	case r.TraceID == c.own.ID:
		return Match{Method: ByTraceID, SpanID: c.own.spanOf(r, tokens), Confidence: 1}
	case r.TraceID != "":
		return Match{}
	case containsID(r.Text, c.own.ID):
		return Match{Method: ByTraceIDInText, SpanID: c.own.spanOf(r, tokens), Confidence: textConfidence}
	}

	m, weight := c.weigh(c.own, r, tokens)
	if weight == 0 || hasTraceID(r.Text) {
		return Match{}
	}

	total, active := weight+backgroundWeight, m.activeRequests()
	for _, t := range c.others {
		if slices.Contains(tokens, t.ID) {
			return Match{}
		}

		other, w := c.weigh(t, r, tokens)
		if m.Method == ByKeywords && other.supersedes(m) {
			return Match{}
		}

		total, active = total+w, active+other.activeRequests()
	}

	unobserved := max(0, c.concurrencyOf(r.Entity)-active)
	m.Confidence = min(maxInferred, weight/(total+unobserved))
	return m
}

// supersedes reports whether m is by an active request that also has the rarest keyword of other.
func (m Match) supersedes(other Match) bool {
	return m.activeRequests() > 0 && slices.Contains(m.Keywords, other.Keywords[0])
}

func (m Match) activeRequests() float64 {
	if m.Method == ByInstance || m.Method == ByService {
		return 1
	}
	return 0
}

func (c *correlator) concurrencyOf(e Entity) (sum float64) {
	for other, n := range c.concurrency {
		if e.Includes(other) {
			sum += n
		}
	}
	return sum
}

// weigh returns the weight of the hypothesis that t wrote r, or 0 if nothing supports it.
func (c *correlator) weigh(t index, r *Record, tokens []string) (Match, float64) {
	keywords, ratio := c.corpus.keywords(tokens, t)
	span, failed := t.activeSpan(r)
	if span == nil {
		if ratio < minKeywordRatio {
			return Match{}, 0
		}
		if !slices.ContainsFunc(keywords, isIdentifier) {
			ratio = wordsRatio
		}
		return Match{Method: ByKeywords, SpanID: t.spanByToken[keywords[0]], Keywords: keywords}, inactiveWeight * ratio
	}
	if r.Error && failed {
		ratio *= errorRatio
	}
	if r.Instance == "" || span.Instance == "" {
		return Match{Method: ByService, SpanID: span.ID, Keywords: keywords}, serviceWeight * ratio
	}
	return Match{Method: ByInstance, SpanID: span.ID, Keywords: keywords}, ratio
}
