// Package toolscmd implements the backup, restore, delete, token and attestation-key commands.
package toolscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/proto/gen/triflow/remediation/v1/remediationv1connect"
)

// Backup saves the control state.
type Backup struct {
	cli.ClientFlags
	File string `arg:"" type:"path" help:"File to create. It must not exist."`
}

// Run writes a file that only its owner can read, because documents can contain secrets.
func (c Backup) Run(ctx context.Context, out io.Writer) error {
	client := remediationv1connect.NewBackupServiceClient(c.AnalysisClient(), c.Server)
	resp, err := client.CreateBackup(ctx, connect.NewRequest(new(remediationv1.CreateBackupRequest)))
	if err != nil {
		return fmt.Errorf("create backup: %w", err)
	}

	f, err := os.OpenFile(c.File, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	size, err := f.Write(resp.Msg.GetBackup())
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(c.File))
	}

	_, err = fmt.Fprintf(out, "Wrote %d bytes to %s.\n", size, c.File)
	return err
}

// Restore restores the control state.
type Restore struct {
	cli.ClientFlags
	File string `arg:"" type:"path" help:"File that \"triflow tools backup\" wrote."`
}

// Run sends the file to the server, which verifies it. It fails if a document was not restored.
func (c Restore) Run(ctx context.Context, k *kong.Context, out io.Writer) error {
	file, err := os.ReadFile(c.File)
	if err != nil {
		return err
	}

	client := remediationv1connect.NewBackupServiceClient(c.AnalysisClient(), c.Server)
	resp, err := client.RestoreBackup(ctx, connect.NewRequest(&remediationv1.RestoreBackupRequest{Backup: file}))
	if err != nil {
		return fmt.Errorf("restore backup: %w", err)
	}
	cli.Warn(k.Stderr, resp.Msg.GetWarnings()...)
	_, err = fmt.Fprintf(out, "Restored the backup of %s.\nRemediation is stopped until you run \"triflow plans resume\".\n", incidentreport.FormatTime(resp.Msg.GetCreateTime()))
	if skipped := len(resp.Msg.GetWarnings()); err == nil && skipped > 0 {
		return fmt.Errorf("documents that were not restored: %d; correct them and apply them again", skipped)
	}
	return err
}
