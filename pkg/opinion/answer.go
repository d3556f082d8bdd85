package opinion

import (
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/security/redact"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	maxCitedFacts = 5
	maxNameBytes  = 120
	maxTextBytes  = 480
)

// Schema is the JSON Schema of an answer. It has no limits on lengths, which some providers reject. The facts come
// first, so that a model selects its evidence before it decides.
const Schema = `{"type":"object","additionalProperties":false,"required":["facts","what_happened","entity","next_step"],"properties":{` +
	`"facts":{"type":"array","items":{"type":"integer"}},"what_happened":{"type":"string"},"entity":{"type":"string"},"next_step":{"type":"string"}}}`

// The reasons for which Prompt.Parse discards an answer.
var (
	ErrMalformed = errors.New("the answer is not the JSON object that was requested")
	ErrUncited   = errors.New("the answer was discarded, because it cites no existing fact")
)

var (
	// link matches a word with a scheme, with the prefix www, or with a host and a path.
	link = regexp.MustCompile(`(?i)[^\s(]*(://|www\.\S|\b(mailto|tel|javascript):\S|([\pL\d]\.\pL{2,}|(\d+\.){3}\d+)(:\d+)?[/\\]|//\S+\.\pL)\S*`)
	// mention matches the sign before the name of a user or a group. A name such as redis@cache is none.
	mention = regexp.MustCompile(`(^|[^\pL\d])@+`)
	// tag matches the start of a tag in HTML, or of a link or a mention in Slack.
	tag = regexp.MustCompile(`<([\pL/!?#@])`)
	// markdown disables links, images and code. Other signs remain, because they may be a part of a command.
	markdown = strings.NewReplacer("](", "] (", "`", "'")
	// address matches a URL, or a host with an optional port and path. Its group is the host with the port.
	address = regexp.MustCompile(`^(?:[a-zA-Z][\w+.-]*://(?:[^/\s]*@)?)?((?:[\w.-]+|\[[\da-fA-F:]+\])(?::\d+)?)(?:/\S*)?$`)
)

// linkMask replaces a link.
const linkMask = "(link removed)"

type reply struct {
	// Facts allows a number in quotes.
	Facts        []json.Number `json:"facts"`
	WhatHappened string        `json:"what_happened"`
	Entity       string        `json:"entity"`
	NextStep     string        `json:"next_step"`
}

// Parse returns the answer in the reply of a model to p, without an agreement. It returns ErrMalformed or ErrUncited.
func (p *Prompt) Parse(model, text string) (*diagnosisv1.ModelAnswer, error) {
	// Servers that ignore the schema pass on reasoning, prose and code fences.
	if _, afterReasoning, found := strings.Cut(text, "</think>"); found {
		text = afterReasoning
	}

	var r reply

	start := strings.IndexByte(text, '{')
	if start < 0 || json.NewDecoder(strings.NewReader(text[start:])).Decode(&r) != nil {
		return nil, ErrMalformed
	}

	answer := &diagnosisv1.ModelAnswer{
		Model: model, WhatHappened: PlainText(r.WhatHappened), NextStep: PlainText(r.NextStep), Facts: p.cited(r.Facts), Period: p.Period(),
	}

	name := strings.Trim(singleLine(r.Entity), "\"'`.* ")

	switch {
	case name == "", answer.GetWhatHappened() == "":
		return nil, ErrMalformed
	case len(answer.GetFacts()) == 0:
		return nil, ErrUncited
	case strings.EqualFold(name, "unknown"):
		return answer, nil
	}

	host := hostOf(name)

	switch e := cmp.Or(p.findEntity(name), p.findEntity(host)); {
	case e != nil:
		answer.Entity = singleLine(e.GetName())
		answer.EntityIds = append([]string{e.GetId()}, e.GetAliases()...)
	case host != "":
		answer.Entity = redact.Message(host)
	case strings.Contains(PlainText(name), linkMask):
		return nil, ErrMalformed
	default:
		answer.Entity = PlainText(name)
	}

	answer.Entity = truncate.Valid(answer.GetEntity(), maxNameBytes)

	return answer, nil
}

// hostOf returns the host and port of a name that is an address, as errors mention it, and otherwise "".
func hostOf(name string) string {
	match := address.FindStringSubmatch(name)
	if match == nil || !strings.ContainsAny(name, ".:") {
		return ""
	}

	return match[1]
}

// cited returns the distinct facts that have one of the numbers.
func (p *Prompt) cited(numbers []json.Number) (facts []*diagnosisv1.Fact) {
	for _, number := range numbers {
		n, err := strconv.Atoi(number.String())

		exists := err == nil && 1 <= n && n <= len(p.facts)
		if exists && len(facts) < maxCitedFacts && !slices.Contains(facts, p.facts[n-1]) {
			facts = append(facts, p.facts[n-1])
		}
	}

	return facts
}

// findEntity returns the entity with a name, or else the only one with such an alias, or nil.
func (p *Prompt) findEntity(name string) *diagnosisv1.ComparedEntity {
	// Facts name a replica in this form.
	name, _, _ = strings.Cut(name, " (replica ")

	isNamed := func(id string) bool { return strings.EqualFold(entity.ServiceName(id), name) }

	var matches []*diagnosisv1.ComparedEntity

	for _, e := range p.difference.GetEntities() {
		if strings.EqualFold(e.GetName(), name) {
			return e
		}
		if isNamed(e.GetId()) || slices.ContainsFunc(e.GetAliases(), isNamed) {
			matches = append(matches, e)
		}
	}

	if len(matches) != 1 {
		return nil
	}

	return matches[0]
}

// PlainText returns untrusted text as one short line without credentials, links, mentions or tags.
func PlainText(text string) string {
	const ellipsis = "..."

	text = redact.Telemetry(singleLine(truncate.Valid(text, 10*maxTextBytes)))
	text = tag.ReplaceAllString(text, "< $1")
	text = link.ReplaceAllString(text, linkMask)
	text = markdown.Replace(mention.ReplaceAllString(text, "$1(at)"))

	if len(text) > maxTextBytes {
		return truncate.Valid(text, maxTextBytes-len(ellipsis)) + ellipsis
	}

	return text
}

// Compare returns the agreement of an answer with the diagnosed cause of an incident. Either may be nil. It ignores a
// correction, which may be the answer itself.
func Compare(answer *diagnosisv1.ModelAnswer, i *diagnosisv1.Incident) diagnosisv1.Agreement {
	var cause string
	if len(i.GetCauses()) > 0 {
		cause = i.GetCauses()[0].GetServiceId()
	}

	hasSameName := len(answer.GetEntityIds()) == 0 && strings.EqualFold(answer.GetEntity(), entity.ServiceName(cause))

	switch {
	case answer.GetEntity() == "", cause == "":
		return diagnosisv1.Agreement_AGREEMENT_UNSPECIFIED
	case hasSameName, slices.Contains(answer.GetEntityIds(), cause):
		return diagnosisv1.Agreement_AGREEMENT_SAME_ENTITY
	}

	return diagnosisv1.Agreement_AGREEMENT_OTHER_ENTITY
}

// Attach sets the second opinion of an incident, and the agreement of its answer. o may be nil.
func Attach(i *diagnosisv1.Incident, o *diagnosisv1.SecondOpinion) {
	i.SecondOpinion = o

	if answer := o.GetAnswer(); answer != nil {
		answer.Agreement = Compare(answer, i)
	}
}

// Conclusion returns a phrase such as "redis@cache, which agrees with the diagnosed cause".
func Conclusion(answer *diagnosisv1.ModelAnswer) string {
	switch answer.GetAgreement() {
	case diagnosisv1.Agreement_AGREEMENT_SAME_ENTITY:
		return answer.GetEntity() + ", which agrees with the diagnosed cause"
	case diagnosisv1.Agreement_AGREEMENT_OTHER_ENTITY:
		return answer.GetEntity() + ", which differs from the diagnosed cause"
	default:
		return cmp.Or(answer.GetEntity(), "unknown")
	}
}

// Sentence converts an error to the form of SecondOpinion.error.
func Sentence(err error) string {
	text := err.Error()
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}
