package follow

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// Announce logs and counts the transitions of an incident. Either version may be nil.
func (f *Follower) Announce(ctx context.Context, before, after *diagnosisv1.Incident) {
	i := after
	if i == nil {
		i = before
	}

	log := f.deps.Log.With("tenant", tenant.FromContext(ctx), "incident", i.GetId(), "title", loggedTitle(i),
		"confidence", fmt.Sprintf("%.2f", report.FirstCause(i).GetConfidence()))

	reopened := !report.IsOpen(before) && report.IsOpen(after)
	opened := before == nil || reopened
	switch {
	case opened:
		log.Info("incident opened", "start", i.GetStartTime().AsTime(), "live", i.GetLive())
		f.transitions.Add(ctx, 1, metric.WithAttributes(attribute.Bool("open", true)))
	case after == nil:
		log.Info("incident withdrawn")
	case !report.SameCause(before, after):
		log.Info("incident cause changed", "previous", loggedTitle(before))
	case before.GetAcknowledgement() == nil && after.GetAcknowledgement() != nil:
		log.Info("incident acknowledged", "actor", after.GetAcknowledgement().GetActor())
	}

	if (opened || report.IsOpen(before)) && !report.IsOpen(after) {
		f.transitions.Add(ctx, 1, metric.WithAttributes(attribute.Bool("open", false)))
		if manual := after.GetManualResolution(); manual != nil {
			log = log.With("actor", manual.GetActor())
		}
		if after != nil {
			log.Info("incident resolved", "end", i.GetEndTime().AsTime())
		}
	}
}

// loggedTitle omits the error in a title, because the logs of Triflow are shared by all tenants and outlive a deletion.
func loggedTitle(i *diagnosisv1.Incident) string {
	return redact.Message(result.WithoutQuote(i.GetTitle()))
}
