package rank

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/result"
)

const (
	// tieRatio is the ratio of two confidences above which their order is not meaningful.
	tieRatio = 0.8
)

// report completes a diagnosis with the causes of one fault.
func (a *analysis) report(d result.Diagnosis, r ranking) result.Diagnosis {
	limit := 1.0

	for _, h := range r {
		d.Candidates = append(d.Candidates, result.Candidate{Entity: h.ID, Features: h.features})
	}

	for i, h := range r[:min(len(r), maxCauses)] {
		c := a.Cause(h.Node, a.path(h.node, h.affected))
		c.Confidence *= h.probability

		for _, n := range h.affected {
			c.Affected = append(c.Affected, n.ID)
		}

		// Doubt about the type lowers the confidence but does not change the order of entities.
		c.Confidence = min(c.Confidence, limit, a.confidenceLimit(h.node))
		if check := a.decidingCheck(h.node); check != "" {
			c.LacksWitness(h.Expand(check))
		}

		if state := h.OwnEvidence(); state != "" {
			c.Witnesses = []result.Witness{{Kind: result.StateWitness, Statement: state}}
		}

		limit = c.Confidence
		d.Causes = append(d.Causes, c)
		if i > 0 && h.probability >= tieRatio*r[0].probability {
			d.Causes[0].Tied, d.Causes[i].Tied = true, true
		} else if i > 0 {
			d.Rejected = append(d.Rejected, result.Rejection{Entity: h.ID, Kind: c.Kind, Reason: rejectEntity(h, r[0])})
		}
	}

	d.Rejected = append(d.Rejected, a.RejectTypes(r[0].Node)...)
	d.Changes = a.ReportChanges(r[0].Node)
	a.suspectDeployedNeighbor(&d, r[0].Node)

	d.Verdict = d.Causes[0].Verdict()
	return d
}

// rejectEntity returns the reason why h is less probable than the first cause.
func rejectEntity(h, first hypothesis) string {
	switch {
	case h.Lacks(faulttype.ImpactKinds...):
		return fmt.Sprintf("The requests of %s are neither slower nor failing.", h.Name())
	case slices.Contains(first.affected, h.node) && !h.Connected():
		return fmt.Sprintf("The symptoms of %s are consistent with a dependency on %s.", h.Name(), first.Name())
	case slices.Contains(first.affected, h.node) && !slices.Contains(first.induced, h.node):
		return fmt.Sprintf("%s depends on %s, whose fault explains its symptoms.", h.Name(), first.Name())
	case slices.Contains(first.affected, h.node):
		return fmt.Sprintf("The symptoms of %s result from the calls of %s.", h.Name(), first.Name())
	}
	return fmt.Sprintf("%s has weaker evidence and does not account for %s in %s.", h.Name(), first.Findings[0].Definition.Description, first.Name())
}
