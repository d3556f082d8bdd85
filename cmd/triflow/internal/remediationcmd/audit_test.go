package remediationcmd

import (
	"slices"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	"github.com/triflow/triflow/pkg/remediation/audit"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// chain returns a valid log with one entry per actor, latest first.
func chain(actors ...string) (entries []*remediationv1.AuditEntry) {
	var previous *remediationv1.AuditEntry
	for _, actor := range actors {
		e := &remediationv1.AuditEntry{Sequence: previous.GetSequence() + 1, PreviousHash: previous.GetHash(), Actor: actor}
		e.Hash = audit.Hash(e)
		entries, previous = slices.Insert(entries, 0, e), e
	}
	return entries
}

func TestVerify(t *testing.T) {
	valid, modified, rewritten := chain("a", "b", "c"), chain("a", "b", "c"), chain("a", "x", "c")
	modified[1].Actor = "x"
	for name, c := range map[string]struct {
		entries []*remediationv1.AuditEntry
		head    *remediationv1.AuditEntry
		code    int
		want    string
	}{
		"valid":          {valid, valid[0], 0, "Verified entries 1 to 3.\nHead hash: " + valid[0].GetHash()},
		"modified":       {modified, valid[0], cli.ExitFailed, "entry 2"},
		"latest removed": {valid[1:], valid[0], cli.ExitFailed, "entry 3"},
		"oldest removed": {valid[:2], valid[0], cli.ExitFailed, "missing"},
		"rewritten":      {rewritten, rewritten[0], cli.ExitFailed, "--saved-hash matches none"},
	} {
		t.Run(name, func(t *testing.T) {
			url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
				if r, _ := request.(*remediationv1.ListAuditEntriesRequest); r.GetPageToken() != "" {
					return connect.NewResponse(&remediationv1.ListAuditEntriesResponse{Entries: c.entries[1:], FirstSequence: 1, LastSequence: 4, LastHash: "appended meanwhile"})
				}
				return connect.NewResponse(&remediationv1.ListAuditEntriesResponse{Entries: c.entries[:1], FirstSequence: 1, LastSequence: 3, LastHash: c.head.GetHash(), NextPageToken: "next"})
			})
			code, stdout, stderr := triflow("audit", "verify", "--server", url, "--saved-hash", valid[1].GetHash())
			require.Equal(t, c.code, code)
			require.Contains(t, stdout+stderr, c.want)
		})
	}
}
