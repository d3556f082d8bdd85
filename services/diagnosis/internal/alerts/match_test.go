package alerts

import (
	"testing"

	"github.com/stretchr/testify/require"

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
