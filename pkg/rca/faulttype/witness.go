package faulttype

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// callWitnesses lists the witnesses of a cause. It stays confirmed only if it has its charge, a second witness for its
// fault type, and no rival.
func (n *Node) callWitnesses(c *result.Cause, located Located) {
	if located.Charge != "" {
		c.Witnesses = append(c.Witnesses, result.Witness{Kind: result.ChargeWitness, Statement: located.Charge})
	}

	for _, control := range located.Controls {
		c.Witnesses = append(c.Witnesses, result.Witness{Kind: result.ControlWitness, Statement: control})
	}

	state := cmp.Or(n.OwnEvidence(), located.State)
	if state != "" {
		c.Witnesses = append(c.Witnesses, result.Witness{Kind: result.StateWitness, Statement: state})
	}

	hasSecond := len(located.Controls) > 0 || state != ""

	// What works shows where a fault is, but not that a change caused it.
	change := n.Change()
	if change != nil && change.Strength == 1 {
		c.Witnesses = append(c.Witnesses, result.Witness{Kind: result.ControlWitness, Statement: change.Statement})
		hasSecond = true
	}

	switch {
	case located.Charge == "", located.Rival != "", !hasSecond && located.Check != "":
		c.LacksWitness(n.Expand(cmp.Or(located.Check, n.missingTelemetry())))
	case change != nil && change.Strength < 1:
		c.LacksWitness(n.Expand(n.ChangeCheck(change)))
	case !hasSecond && c.Kind != knowledge.Unknown:
		c.LacksWitness(n.Expand(n.missingTelemetry()))
	}
}

// Change returns the finding of the deploy or configuration change that is the fault type of a classified node, or nil.
// Its strength is below 1 if only timing connects it with the fault.
func (n *Node) Change() *Finding {
	if kind := n.Type().Kind; kind != knowledge.BadDeploy && kind != knowledge.BadConfig {
		return nil
	}
	return n.Defining(n.Type())[0]
}

// OwnEvidence returns the statement of a state, metric, log or response of a classified node that shows its mechanism,
// or "". Spans alone are no such evidence, because the charge is made from them.
func (n *Node) OwnEvidence() string {
	for _, f := range n.Defining(n.Mechanism()) {
		isMeasured := f.Series != nil && f.Series.Source != evidence.Spans && f.Series.Signal != evidence.Ledger
		isReported := f.Definition.Severity != "" || f.Definition.Text != nil && f.Kind != dnsErrors

		// Request metrics count the same requests as spans do, and silence may be that of the pipeline.
		isOfRequests := slices.Contains(ImpactKinds, f.Kind) && f.Kind != symptom.PoolWait && f.Kind != symptom.Lag || f.Kind == symptom.TrafficUp

		// A service that logs a failed call has no fault of its own.
		isOfCall := f.Kind == symptom.ErrorLogs && (symptom.IsUnprocessed(f.ErrorText) || symptom.IsFailedConnection(f.ErrorText))

		if !f.Guessed && !f.IsStaleHeartbeat() && !isOfCall && (isReported || isMeasured && !isOfRequests) {
			return f.Statement
		}
	}

	if f := n.Find(symptom.ErrorOrigin); f.Present() && f.Peer == "" && n.Mechanism().Kind == knowledge.Errors && isOwnError(f.ErrorText) {
		return n.Name() + " records the reason for its failures itself."
	}

	if state := n.BadState(); state != nil && !state.IsStaleHeartbeat() && n.Mechanism().Kind != knowledge.Unknown {
		return state.Statement
	}

	if f := n.Find(symptom.Silence); f.Present() && n.Has(symptom.Unanswered) && f.Series != nil && f.Series.Source == evidence.Metrics {
		return f.Statement
	}
	return ""
}

// isOwnError reports whether an error has a reason that does not concern a call.
func isOwnError(text string) bool {
	return symptom.Specificity(text) == symptom.ReasonText && !symptom.IsUnprocessed(text) && !symptom.IsDenied(text) && !symptom.IsServerError(text)
}

// IsStaleHeartbeat reports whether f rests on the absence of a metric.
func (f *Finding) IsStaleHeartbeat() bool {
	return f.Kind == symptom.Unreachable && f.Series != nil && f.Series.MetricMeaning().Heartbeat
}

// missingTelemetry returns the telemetry that would be a second witness for the mechanism of n.
func (n *Node) missingTelemetry() string {
	switch n.Mechanism().Kind {
	case knowledge.Down:
		return "Send the scrapes or the Kubernetes state of {entity}, or check whether other clients can reach it."
	case knowledge.Errors:
		return "Send the logs of {entity}, or record its exceptions in its spans."
	case knowledge.SlowCode, knowledge.CPU:
		return "Send the CPU usage or throttling of {entity}, or add spans to the slow operation."
	case knowledge.PoolExhaustion:
		return "Send the metrics of the connection pool of {entity}."
	}

	if n.Kind == evidence.Service {
		return "Send the runtime metrics of {entity}, or check whether its other callers are harmed too."
	}
	return "Send the metrics of {entity}, or check whether its other clients are harmed too."
}

// ChangeCheck returns the telemetry or check that would show whether a change of n is at fault.
func (n *Node) ChangeCheck(change *Finding) string {
	const timing = "Only timing connects the change with the fault. "

	hasVersion := slices.ContainsFunc(n.Instances, func(i evidence.Instance) bool { return i.Version != "" })

	switch {
	case change.Kind != NewVersion:
	case len(n.Instances) == 0:
		return timing + "Identify the instances of {entity} with service.instance.id, so that they can be compared."
	case !hasVersion:
		return timing + "Set service.version on {entity}, so that its instances can be compared."
	}
	return timing + "Check whether the symptoms end when it is undone."
}
