package alerts

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func TestIncidentThatTheEntityCausesTakesPrecedence(t *testing.T) {
	own := store.Entry{ID: "own", Cause: "cart", Services: []string{"cart"}}
	other := store.Entry{ID: "other", Cause: "mail", Services: []string{"cart", "mail"}}
	alert := &diagnosisv1.Alert{ServiceId: "cart"}
	require.Equal(t, "own", MatchIncident(store.View{Entries: []store.Entry{own, other}}, alert))
	require.Equal(t, "own", MatchIncident(store.View{Entries: []store.Entry{other, own}}, alert))
	require.Equal(t, "other", MatchIncident(store.View{Entries: []store.Entry{other}}, alert))
}

func TestAlertMatchesTheIncidentOfItsRouteAndEnvironment(t *testing.T) {
	const portal, staging = "portal,environment=prod", "portal,environment=staging"

	entry := func(id, cause, service, operation string) store.Entry {
		operations := []*diagnosisv1.HarmedOperation{{ServiceId: service, Operation: operation}}
		return store.Entry{ID: id, Cause: cause, Services: []string{service, cause}, Operations: operations}
	}
	view := store.View{Entries: []store.Entry{
		entry("slots", "scheduler", portal, "GET /slots"), entry("rum", portal, portal, "POST /rum"), entry("staging", staging, staging, "GET /slots"),
	}}
	match := func(service, route string) string {
		return MatchIncident(view, &diagnosisv1.Alert{ServiceId: service, Labels: map[string]string{"http_route": route, "environment": "prod"}})
	}

	require.Equal(t, "slots", match(portal, "/slots"))
	require.Equal(t, "slots", match("", "/slots"))
	require.Equal(t, "slots", match("scheduler", "/internal"))
	require.Empty(t, match(portal, "/book"))
}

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
