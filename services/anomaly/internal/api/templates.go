package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/security/redact"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
)

const (
	lookupTimeout = 2 * time.Second
	// maxTextBytes keeps a full page of anomalies within the size of a gRPC message.
	maxTextBytes = 500
	// marginBytes is also masked, so that a credential is recognized if the limit falls within it.
	marginBytes = 500
)

// LogsClient is the part of LogsService that provides templates.
type LogsClient interface {
	ListTemplates(ctx context.Context, in *logsv1.ListTemplatesRequest, opts ...grpc.CallOption) (*logsv1.ListTemplatesResponse, error)
}

// addTemplates adds the text of log templates to anomalies, unless the logs service fails. The text
// is not stored with an anomaly, so it reflects merges and disappears when the logs are deleted.
func (s *server) addTemplates(ctx context.Context, anomalies ...*anomalyv1.Anomaly) {
	byTemplate := map[string][]*anomalyv1.Anomaly{}
	for _, a := range anomalies {
		if a.GetSeries().GetName() == derive.LogRate || a.GetKind() == anomalyv1.AnomalyKind_ANOMALY_KIND_NEW_TEMPLATE {
			id := a.GetSeries().GetLabels()["template_id"]
			byTemplate[id] = append(byTemplate[id], a)
			a.Description = describe(a, "template "+id+" (text unavailable)")
		}
	}
	if len(byTemplate) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	found, err := s.logs.ListTemplates(ctx, &logsv1.ListTemplatesRequest{Ids: slices.Collect(maps.Keys(byTemplate)), PageSize: int32(len(byTemplate))})
	if err != nil {
		return // the descriptions state that the text is unavailable
	}

	for _, t := range found.GetTemplates() {
		text, example := excerpt(t.GetTemplate()), excerpt(t.GetExample())
		for _, id := range append([]string{t.GetId()}, t.GetMergedIds()...) {
			for _, a := range byTemplate[id] {
				a.LogTemplate = &anomalyv1.LogTemplate{Id: t.GetId(), Text: text, Example: example}
				a.Description = describe(a, `"`+text+`"`)
			}
		}
	}
}

// excerpt returns the start of a template or a log message, with its credentials masked.
func excerpt(s string) string {
	return truncate.Valid(redact.Message(truncate.Prefix(s, maxTextBytes+marginBytes)), maxTextBytes)
}

func describe(a *anomalyv1.Anomaly, template string) string {
	switch a.GetKind() {
	case anomalyv1.AnomalyKind_ANOMALY_KIND_NEW_TEMPLATE:
		return fmt.Sprintf("%s logged %s for the first time.", a.GetService(), template)
	case anomalyv1.AnomalyKind_ANOMALY_KIND_VANISHED_TEMPLATE:
		return fmt.Sprintf("%s stopped logging %s, usually %s.", a.GetService(), template, formatRate(a.GetExpected()))
	default:
		return fmt.Sprintf("%s logged %s at %s, usually %s.", a.GetService(), template, formatRate(a.GetValue()), formatRate(a.GetExpected()))
	}
}

func formatRate(perSecond float64) string {
	if perSecond < 10 {
		return fmt.Sprintf("%.2f/s", perSecond)
	}
	return fmt.Sprintf("%.0f/s", perSecond)
}
