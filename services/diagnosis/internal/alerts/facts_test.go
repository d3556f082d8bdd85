package alerts

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func TestAlertMatchesTheIncidentOfItsRoute(t *testing.T) {
	now := timestamppb.Now()
	records := map[string]*diagnosisv1.IncidentRecord{}

	for _, id := range []string{"cart", "orders"} {
		records[id] = &diagnosisv1.IncidentRecord{
			Incident:   &diagnosisv1.Incident{Id: id, StartTime: now, LastTime: now, ServiceIds: []string{"shop"}},
			Operations: []*diagnosisv1.HarmedOperation{{ServiceId: "shop", Operation: "GET /" + id}},
		}
	}

	for route, want := range map[string]string{"/cart": "cart", "/orders": "orders", "/healthy": ""} {
		a := &diagnosisv1.Alert{ServiceId: "shop", FocusTime: now, Labels: map[string]string{"route": route}}
		require.Equal(t, want, MatchIncident(store.View{}.With(records), a), route)
	}
}
