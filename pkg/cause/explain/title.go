package explain

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
)

// headlines states each symptom that can be a harm. It stays true if the cause is wrong.
var headlines = map[fact.Symptom]string{
	fact.OwnErrors:    "Requests fail in {entity}",
	fact.Errors:       "Requests to {entity} fail",
	fact.CallErrors:   "Calls from {caller} to {entity} fail",
	fact.FailedCalls:  "Calls from {caller} to {entity} fail",
	fact.Unanswered:   "Calls from {caller} to {entity} fail",
	fact.SelfTime:     "Requests spend more time in {entity}",
	fact.Latency:      "Requests to {entity} are slow",
	fact.CallLatency:  "Calls from {caller} to {entity} are slow",
	fact.Transit:      "Calls from {caller} to {entity} wait outside its spans",
	fact.PoolWait:     "Requests wait for a connection in {entity}",
	fact.Lag:          "Messages for {entity} wait",
	fact.Unfinished:   "Requests to {entity} do not end",
	fact.MoreCalls:    "{entity} makes more calls for each request",
	fact.ShortTimeout: "Calls from {entity} to {callee} time out",
	fact.TrafficDown:  "{entity} handles fewer requests than usual",
	fact.Silence:      "{entity} has stopped sending telemetry",
	fact.ErrorLogs:    "{entity} logs new errors",
	fact.Memory:       "The memory usage of {entity} has grown",
}

// failureKinds has the symptoms whose title quotes an error.
var failureKinds = []fact.Symptom{fact.Errors, fact.CallErrors, fact.OwnErrors, fact.Unanswered, fact.FailedCalls}

// title states the leading harm of a candidate, the deploy with which it began, and its error.
func (t *teller) title(harm *fact.Fact, c *cause.Candidate, errorText string) string {
	headline := headlines[harm.Symptom]

	if definition := t.base.Symptom(harm.Symptom); headline == "" && definition != nil {
		headline = cmp.Or(definition.Title, "{entity} has "+definition.Description)
	}

	title := cmp.Or(headlineOf(harm, headline), strings.TrimSuffix(harm.Text, "."))

	if f := c.TriggerFact; f != nil && f.Symptom == fact.NewVersion && f.Version != "" {
		title += " since version " + f.Version
		if f.Entity != harm.Entity {
			title += " of " + entity.ServiceName(f.Entity)
		}
	}

	if !slices.Contains(failureKinds, harm.Symptom) {
		return title
	}

	// The error of another entity would read as the error of these calls.
	if harm.Entity != c.Entity {
		errorText = harm.Quote
	}

	return result.WithQuote(title, errorText)
}

// headlineOf puts the names of a harm into a headline.
func headlineOf(harm *fact.Fact, headline string) string {
	switch {
	case harm.Caller != "" && harm.Symptom == fact.TrafficDown:
		headline = "Messages from {caller} to {entity} are missing"
	case harm.Caller == "":
		headline = strings.Replace(headline, " from {caller}", "", 1)
	}

	if harm.IsJob {
		headline = strings.NewReplacer("Requests to", "Jobs of", "Requests", "Jobs", "handles fewer requests", "runs fewer jobs").Replace(headline)
	}

	names := strings.NewReplacer(
		"{entity}", entity.ServiceName(harm.Entity), "{caller}", entity.ServiceName(harm.Caller), "{callee}", entity.ServiceName(harm.Callee),
	)

	return names.Replace(headline)
}
