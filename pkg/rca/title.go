package rca

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/cause"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// headlines states each symptom that can be a harm. It stays true if the cause is wrong.
var headlines = map[symptom.Kind]string{
	symptom.OwnErrors:   "Requests fail in {entity}",
	symptom.Errors:      "Requests to {entity} fail",
	symptom.CallErrors:  "Calls from {caller} to {entity} fail",
	cause.FailedCalls:   "Calls from {caller} to {entity} fail",
	symptom.Unanswered:  "Calls from {caller} to {entity} fail",
	symptom.SelfTime:    "Requests spend more time in {entity}",
	symptom.Latency:     "Requests to {entity} are slow",
	symptom.CallLatency: "Calls from {caller} to {entity} are slow",
	symptom.Transit:     "Calls from {caller} to {entity} wait outside its spans",
	symptom.PoolWait:    "Requests wait for a connection in {entity}",
	symptom.Lag:         "Messages for {entity} wait",
	cause.Unfinished:    "Requests to {entity} do not end",
	cause.MoreCalls:     "{entity} makes more calls for each request",
	symptom.TrafficDown: "{entity} handles fewer requests than usual",
	symptom.Silence:     "{entity} has stopped sending telemetry",
	symptom.ErrorLogs:   "{entity} logs new errors",
	symptom.Memory:      "The memory usage of {entity} has grown",
	symptom.CodePath:    "Requests take a different code path in {entity}",
}

// describeEpisode returns a sentence for an episode whose series cannot be compared yet.
func describeEpisode(e symptom.Episode, base *knowledge.Base) string {
	description := strings.ReplaceAll(string(e.Kind), "_", " ")
	if definition := base.Symptom(e.Kind); definition != nil {
		description = definition.Description
	}

	return entity.ServiceName(cmp.Or(e.Peer, e.Entity)) + " has " + description + "."
}

// title states the leading harm of a candidate, the deploy with which it began, and its error.
func (t *teller) title(harm *cause.Fact, c *cause.Candidate, errorText string) string {
	headline := headlines[harm.Symptom]

	if definition := t.base.Symptom(harm.Symptom); headline == "" && definition != nil {
		headline = cmp.Or(definition.Title, "{entity} has "+definition.Description)
	}

	if harm.Caller == "" {
		headline = strings.Replace(headline, " from {caller}", "", 1)
	}

	names := strings.NewReplacer("{entity}", entity.ServiceName(harm.Entity), "{caller}", entity.ServiceName(harm.Caller))
	title := cmp.Or(names.Replace(headline), strings.TrimSuffix(harm.Text, "."))

	if f := c.TriggerFact; f != nil && f.Symptom == cause.NewVersion && f.Version != "" {
		title += " since version " + f.Version
		if f.Entity != harm.Entity {
			title += " of " + entity.ServiceName(f.Entity)
		}
	}

	if isFailure := slices.Contains(failureKinds, harm.Symptom) || harm.Symptom == cause.FailedCalls; !isFailure {
		return title
	}

	// The error of another entity would read as the error of these calls.
	if harm.Entity != c.Entity {
		errorText = harm.Quote
	}

	return result.WithQuote(title, errorText)
}
