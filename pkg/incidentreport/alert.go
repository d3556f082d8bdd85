package incidentreport

import (
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/security/redact"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxAlertNames and maxOperationBytes keep a message within the limits of its receivers.
	maxAlertNames     = 25
	maxOperationBytes = 80
)

// AlertName returns a phrase such as "web GET /cart (failed in redis@cache)", with credentials masked.
func AlertName(a *diagnosisv1.IncidentAlert) string {
	route := phrase.ShortRoute(phrase.Route(redact.Telemetry(a.GetOperation())))
	subject := entity.ServiceName(a.GetServiceId()) + " " + truncate.Valid(route, maxOperationBytes)

	harm := strings.ReplaceAll(a.GetKind(), "_", " ")
	if owner := entity.Identified(a.GetOwnerId()); owner != "" && owner != a.GetServiceId() {
		harm += " in " + entity.ServiceName(owner)
	}

	return strings.TrimSpace(subject) + " (" + harm + ")"
}

// AlertNames returns the distinct names of some alerts. Beyond 25, the last element counts the others.
func AlertNames(alerts []*diagnosisv1.IncidentAlert) (names []string) {
	for i, a := range alerts {
		if len(names) == maxAlertNames {
			return append(names, fmt.Sprintf("%d more", len(alerts)-i))
		}

		if name := AlertName(a); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	return names
}
