package incidentcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestReplayHasOnePromptForEachPage(t *testing.T) {
	facts := func(text string) *diagnosisv1.Difference {
		return &diagnosisv1.Difference{Facts: []*diagnosisv1.Fact{{Text: text}}}
	}

	page := func(unixSeconds int64, fact, cohort string) *diagnosisv1.IncidentMessage {
		return &diagnosisv1.IncidentMessage{
			Kind: diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_OPENED, Severity: diagnosisv1.Severity_SEVERITY_WARNING,
			Time: timestamppb.New(time.Unix(unixSeconds, 0)), Difference: facts(fact), Cohort: cohort,
		}
	}

	reopened := &diagnosisv1.Incident{
		Id: "a", Difference: facts("A final fact."), View: &diagnosisv1.IncidentView{Cohort: "A final cohort."},
		Messages: []*diagnosisv1.IncidentMessage{page(60, "Calls fail.", ""), page(600, "Calls are slow.", "Only zone=b.")},
	}
	live := &diagnosisv1.Incident{Id: "b", Difference: facts("The latest fact of a live incident.")}

	var out strings.Builder

	result := Result{Subjects: []*diagnosisv1.Incident{reopened, live}, IsReplay: true}
	require.NoError(t, Printer{OnlyPrompts: true}.Print(t.Context(), &out, result))

	prompts := strings.Split(out.String(), "==> ")[1:]
	require.Len(t, prompts, 3)
	require.Regexp(t, `(?s)^a, paged 1970-01-01T00:01:00Z <==.*\n1\. Calls fail\.\nEND DATA`, prompts[0])
	require.Regexp(t, `(?s)^a, paged 1970-01-01T00:10:00Z <==.*\n1\. Calls are slow\.\nAffected requests:\n- Only zone=b\.\nEND DATA`, prompts[1])
	require.Regexp(t, `(?s)^b <==.*\n1\. The latest fact of a live incident\.\nEND DATA`, prompts[2])
}
