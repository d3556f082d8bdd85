package response

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/remediation/audit"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func requireMasked(t *testing.T, want, stored proto.Message) {
	t.Helper()

	original, clean := proto.Clone(stored), newCleanSet(cleanBuckets)

	for _, m := range []proto.Message{stored, want, stored} {
		got := maskCopy(m, clean)
		require.True(t, proto.Equal(want, got), "got %v", got)
	}
	require.True(t, proto.Equal(original, stored), "the stored record must not be modified")
}

func TestIncidentOfEarlierVersionIsMasked(t *testing.T) {
	incident := func(secret string, isRedacted bool) *diagnosisv1.Incident {
		description := "ConfigMap shop/auth: data.site.xml from <value>" + secret + "</value> to <value>" + secret + "2</value>"
		file := "<name>db.password</name>\n<value>" + secret + "%s</value>"
		after := fmt.Sprintf(file, "2")

		if isRedacted {
			description = "ConfigMap shop/auth: data.site.xml changed"
			after = fmt.Sprintf(file, "")
		}

		return &diagnosisv1.Incident{
			Id: "token=1", Services: []string{"token=1"}, Warnings: []string{"http://a:" + secret + "@b"},
			Causes: []*diagnosisv1.Cause{{Explanation: description}},
			Title:  description, Messages: []*diagnosisv1.IncidentMessage{{Title: description}},
			Changes: []*diagnosisv1.Change{{Description: description, Fields: []*diagnosisv1.FieldChange{
				{Path: "data.site.xml", Before: fmt.Sprintf(file, ""), After: after, Redacted: isRedacted},
				{Path: "data.TIMEOUT", Before: "3s", After: "5ms"},
			}}},
		}
	}
	requireMasked(t, incident("xxxxx", true), incident("hunter", false))
}

func TestPlanMasksOnlyUncheckedArguments(t *testing.T) {
	step := func(secret string, redacted *bool) *remediationv1.Step {
		return &remediationv1.Step{
			Parameters: map[string]string{"data.api_key": secret, "replicas": "3"},
			Diff: []*remediationv1.FieldChange{
				{Path: "spec.containers[a].args[1]", After: secret, Redacted: redacted},
				{Path: "spec.containers[a].args[3]", After: "80", Redacted: new(false)},
			},
		}
	}
	requireMasked(t, step("xxxxx", new(true)), step("hunter2", nil))
}

func TestMaskedAuditLogVerifiesUnlessModified(t *testing.T) {
	e := &remediationv1.AuditEntry{Sequence: 1, Detail: "dial http://app:hunter2@db"}
	e.Hash = audit.Hash(e)
	log := &remediationv1.ListAuditEntriesResponse{Entries: []*remediationv1.AuditEntry{e}, LastSequence: 1, LastHash: e.GetHash()}

	require.Equal(t, "dial http://app:xxxxx@db", Mask(log).GetEntries()[0].GetDetail())
	require.NoError(t, audit.Verify(Mask(log)))

	e.Actor = "eve"
	e.Redacted = true
	require.ErrorContains(t, audit.Verify(Mask(log)), "hash mismatch")
}

func TestErrorKeepsItsCode(t *testing.T) {
	err := maskError(status.Error(codes.FailedPrecondition, "dial http://app:hunter2@db"))
	require.EqualError(t, err, "rpc error: code = FailedPrecondition desc = dial http://app:xxxxx@db")
}

// BenchmarkIncidentList masks 50 incidents, each with three causes and an edit of a 2 KB file.
func BenchmarkIncidentList(b *testing.B) {
	list := new(diagnosisv1.ListIncidentsResponse)
	for i := range 50 {
		text := fmt.Sprintf("Errors originate in auth and propagate to %d callers. The error is: dial tcp 10.0.0.1:5432: connection refused.", i)
		cause := &diagnosisv1.Cause{Title: text[:50], Explanation: text + text, ErrorText: text, NextSteps: []string{text, text}}
		file := strings.Repeat(fmt.Sprintf("auth.retries: %d\n", i), 120)
		edit := &diagnosisv1.Change{Description: text, Fields: []*diagnosisv1.FieldChange{{Path: "data.app.yaml", Before: file, After: file + "a: 1"}}}
		list.Incidents = append(list.Incidents, &diagnosisv1.Incident{Title: text, Causes: []*diagnosisv1.Cause{cause, cause, cause}, Changes: []*diagnosisv1.Change{edit}})
	}

	for name, buckets := range map[string]int{"first": 1, "repeated": cleanBuckets} {
		b.Run(name, func(b *testing.B) {
			clean := newCleanSet(buckets)
			maskCopy(list, clean)

			for b.Loop() {
				maskCopy(list, clean)
			}
		})
	}
}
