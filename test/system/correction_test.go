package system

import (
	"net/http"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCorrectionAppliesToTheNextIncidentUntilItIsRemoved(t *testing.T) {
	t.Parallel()

	const lead, length = 5 * time.Minute, 25 * time.Minute

	s := startAll(t, tempPath(t, "data"))
	start := time.Date(2023, 3, 1, 9, 0, 0, 0, time.UTC)

	type reported struct {
		ID, State string
		Causes    []struct{ Service, FaultType, Explanation string }
	}

	// failAgain continues the recording with a further fault of shop, and returns its incident.
	var faults int

	failAgain := func() reported {
		s.sendFaultRecording(start.Add(time.Duration(faults)*length), failingShopOffset-lead, failingShopOffset-lead+length)
		faults++

		var list struct{ Incidents []reported }

		s.gateway.await(3*time.Minute, "the end of a new incident", func() bool {
			list.Incidents = nil
			require.Equal(t, http.StatusOK, s.get("/api/v1/incidents", &list))

			return len(list.Incidents) == faults && list.Incidents[0].State == "INCIDENT_STATE_RESOLVED"
		})
		require.NotEmpty(t, list.Incidents[0].Causes)

		return list.Incidents[0]
	}

	cli := func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), binaryPath, slices.Concat([]string{"incidents"}, args, []string{"--server", s.rest})...).CombinedOutput()
		return string(out), err
	}
	mustRun := func(args ...string) string {
		out, err := cli(args...)
		require.NoError(t, err, out)

		return out
	}

	first := failAgain()
	require.Equal(t, "shop", first.Causes[0].Service)

	out, err := cli("correct", first.ID, "--service", "store", "--fact", "no such text")
	require.Error(t, err)
	require.Contains(t, out, "must match one fact of the incident, but matches 0")

	out = mustRun("correct", first.ID, "--service", "store", "--type", "disk", "--dependent", "front")
	require.Contains(t, out, "Tied to this cause: ")
	require.Regexp(t, `Recorded: front.* depends on store`, out)
	require.Contains(t, mustRun("show", first.ID), "Tied to this cause: ")

	_, links := s.getText("/api/v1/identities")
	require.Contains(t, links, first.ID)

	second := failAgain()
	require.Equal(t, "store", second.Causes[0].Service)
	require.Equal(t, "disk", second.Causes[0].FaultType)
	require.Regexp(t, first.ID+`.*\n +Cause corrected to store`, mustRun("show", second.ID))

	mustRun("correct", first.ID, "--remove")
	require.NotContains(t, mustRun("show", first.ID), "Tied to this cause")

	_, links = s.getText("/api/v1/identities")
	require.NotContains(t, links, first.ID)

	require.Equal(t, "shop", failAgain().Causes[0].Service)
}

func TestCorrectionDoesNotApplyToAnotherFault(t *testing.T) {
	t.Parallel()

	const lead, length = 5 * time.Minute, 25 * time.Minute

	s := startAll(t, tempPath(t, "data"))
	start := time.Date(2023, 3, 1, 9, 0, 0, 0, time.UTC)

	// awaitFault continues the recording with the fault at an offset, and returns its incident.
	awaitFault := func(earlier int, offset time.Duration) incident {
		s.sendFaultRecording(start.Add(time.Duration(earlier)*length+lead-offset), offset-lead, offset-lead+length)

		s.gateway.await(3*time.Minute, "the end of a new incident", func() bool {
			all := s.incidents()
			return len(all) > earlier && all[0].State == "INCIDENT_STATE_RESOLVED"
		})

		return s.incidents()[0]
	}

	s.mustRun("incidents", "correct", awaitFault(0, failingShopOffset).ID, "--service", "Front (retail)", "--type", "errors")
	require.Equal(t, "store", awaitFault(1, slowStoreOffset).Causes[0].Service)
}
