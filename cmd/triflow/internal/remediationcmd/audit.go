package remediationcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/remediation/audit"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Audit holds the audit log commands. Without a subcommand, it lists entries.
type Audit struct {
	List   listAuditCmd `cmd:"" default:"withargs" help:"List the audit log, latest first (default)."`
	Verify verifyCmd    `cmd:"" help:"Download the audit log, verify its hash chain and print the hash of the latest entry."`
}

// readAudit returns the whole log as one page. Its head is that of the first page, because entries
// can be appended between requests.
func readAudit(ctx context.Context, f cli.ClientFlags) (*remediationv1.ListAuditEntriesResponse, error) {
	req := &remediationv1.ListAuditEntriesRequest{PageSize: 1000}
	all := new(remediationv1.ListAuditEntriesResponse)
	for {
		resp, err := f.Remediation().ListAuditEntries(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, fmt.Errorf("list audit entries: %w", err)
		}
		if req.GetPageToken() == "" {
			all.LastSequence, all.LastHash = resp.Msg.GetLastSequence(), resp.Msg.GetLastHash()
		}

		all.FirstSequence = resp.Msg.GetFirstSequence()
		all.Entries = append(all.Entries, resp.Msg.GetEntries()...)
		req.PageToken = resp.Msg.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all, nil
		}
	}
}

type listAuditCmd struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints all retained entries.
func (c listAuditCmd) Run(ctx context.Context, out io.Writer) error {
	log, err := readAudit(ctx, c.ClientFlags)
	if err != nil {
		return err
	}
	return c.Write(out, log, formatAudit(log.GetEntries()))
}

type verifyCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	SavedHash string `placeholder:"HASH" help:"Head hash from an earlier verification, which the chain must contain. It reveals a rewritten or truncated log."`
}

// Run prints the range and the head of a valid log, and returns an error otherwise.
func (c verifyCmd) Run(ctx context.Context, out io.Writer) error {
	log, err := readAudit(ctx, c.ClientFlags)
	if err != nil {
		return err
	}
	if err := audit.Verify(log); err != nil {
		return fmt.Errorf("audit log is invalid: %w", err)
	}

	entries := log.GetEntries()
	isSaved := func(e *remediationv1.AuditEntry) bool { return strings.EqualFold(e.GetHash(), c.SavedHash) }
	if c.SavedHash != "" && !slices.ContainsFunc(entries, isSaved) {
		return fmt.Errorf("--saved-hash matches none of the %d entries: the log was rewritten or truncated, or no longer retains that entry", len(entries))
	}

	text := "The audit log is empty.\n"
	if len(entries) > 0 {
		text = fmt.Sprintf("Verified entries %d to %d.\nHead hash: %s\n", entries[len(entries)-1].GetSequence(), log.GetLastSequence(), log.GetLastHash())
	}

	// The result lists the entries that the client could not verify.
	log.Entries = slices.DeleteFunc(entries, func(e *remediationv1.AuditEntry) bool { return !e.GetRedacted() })
	for _, e := range log.GetEntries() {
		text += fmt.Sprintf("Entry %d has a masked credential, so only the server has verified its hash.\n", e.GetSequence())
	}
	return c.Write(out, log, text)
}
