package relay

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLocationChangesOnlyWhenKnownOrWithReportedCause(t *testing.T) {
	h := newHistory()
	h.incident.Causes[0].ServiceId, h.incident.Causes[1].ServiceId = "cart", "db"
	expect := func(d time.Duration, namespace, want string) {
		t.Helper()

		h.incident.Namespace = namespace
		h.after(d)
		require.Len(t, h.firing(), 1)
		require.Equal(t, want, h.State.Alerts[0].Labels.Location.Namespace)
	}
	expect(0, "", "")
	expect(time.Second, "shop", "shop")
	expect(time.Second, "", "shop")
	expect(time.Second, "other", "shop")
	h.swapCauses()
	expect(time.Second, "data", "shop")
	expect(time.Minute, "data", "data")
}
