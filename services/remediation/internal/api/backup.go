package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/storage/format"
	"github.com/triflow/triflow/pkg/tenant"
	backupv1 "github.com/triflow/triflow/proto/gen/triflow/backup/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

const (
	header = "triflow-backup format %d sha256 %x\n"
	// maxBytes ensures that the gateway accepts every backup for a restore.
	maxBytes = 64 << 20
)

// BackupServer implements BackupService. All fields are required. The gateway restricts it to operators
// with cluster access.
//
// A backup file has a header line with the format and a checksum, followed by a Backup message. See
// docs/design.md#backups-and-tenants.
type BackupServer struct {
	remediationv1.UnimplementedBackupServiceServer
	Now       func() time.Time
	Store     *store.Store
	Diagnosis diagnosisv1.EvidenceServiceClient
	Documents samplingv1.DocumentServiceClient
}

// CreateBackup reads the plans first, so that the backup has the incident of every plan.
func (s *BackupServer) CreateBackup(ctx context.Context, _ *remediationv1.CreateBackupRequest) (*remediationv1.CreateBackupResponse, error) {
	tables, err := s.Store.Export()
	if err != nil {
		return nil, fmt.Errorf("export plans: %w", err)
	}

	diagnosis, err := s.Diagnosis.ExportTables(ctx, &diagnosisv1.ExportTablesRequest{})
	if err != nil {
		return nil, fmt.Errorf("export incidents: %w", err)
	}

	sampling, err := s.Documents.ExportDocuments(ctx, &samplingv1.ExportDocumentsRequest{})
	if err != nil {
		return nil, fmt.Errorf("export documents: %w", err)
	}

	body, err := proto.Marshal(&backupv1.Backup{
		CreateTime: timestamppb.New(s.Now()), RemediationTables: tables, DiagnosisTables: diagnosis.GetTables(), Documents: sampling.GetDocuments(),
	})
	if len(body) > maxBytes {
		return nil, status.Errorf(codes.ResourceExhausted, "the backup has %d bytes, but the limit is %d; back up the volumes or the database instead", len(body), maxBytes)
	}
	return &remediationv1.CreateBackupResponse{Backup: append(fmt.Appendf(nil, header, format.Current, sha256.Sum256(body)), body...)}, err
}

// RestoreBackup restores the plans first, so that nothing changes if an audit log exists, and
// remediation is stopped before it sees the incidents. The later steps can be repeated.
func (s *BackupServer) RestoreBackup(ctx context.Context, in *remediationv1.RestoreBackupRequest) (*remediationv1.RestoreBackupResponse, error) {
	b, err := decode(in.GetBackup())
	if err != nil {
		return nil, rpc.InvalidArgument("backup", err.Error())
	}

	name := "the backup of " + b.GetCreateTime().AsTime().Format(time.RFC3339Nano)
	if err := s.Store.Restore(b.GetRemediationTables(), auth.Actor(ctx), "restoring "+name); errors.Is(err, store.ErrNotEmpty) {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	} else if err != nil {
		return nil, status.Errorf(codes.Internal, "%v; empty the storage of remediation and restore again", err)
	}

	_, err = s.Diagnosis.RestoreTables(ctx, &diagnosisv1.RestoreTablesRequest{Tables: b.GetDiagnosisTables()})
	out := &remediationv1.RestoreBackupResponse{CreateTime: b.GetCreateTime()}
	for _, d := range b.GetDocuments() {
		if err == nil {
			err = s.restoreDocument(tenant.NewContext(ctx, d.GetTenant()), d.GetDocument(), out)
		}
	}
	if err == nil { // the new reason makes Store.Restore refuse a repetition
		_, err = s.Store.SetStopSwitch(&remediationv1.StopSwitch{Stopped: true, Actor: auth.Actor(ctx), Reason: "restored from " + name})
	}
	if err != nil {
		return nil, status.Errorf(codes.Unavailable, "the restore is incomplete; repeat it before resuming remediation: %v", err)
	}
	return out, nil
}

// restoreDocument stores d as a new version, unless the current one has the same content. If
// this version rejects the content, a repetition would fail too, so it adds a warning to out instead.
func (s *BackupServer) restoreDocument(ctx context.Context, d *samplingv1.Document, out *remediationv1.RestoreBackupResponse) error {
	current, err := s.Documents.GetDocument(ctx, &samplingv1.GetDocumentRequest{Name: d.GetName()})
	differs := err == nil && current.GetDocument().GetContent() != d.GetContent()
	differs = differs || err == nil && d.GetSource() != "" && current.GetDocument().GetSource() != d.GetSource()

	if status.Code(err) == codes.NotFound || differs {
		_, err = s.Documents.UpdateDocument(ctx, &samplingv1.UpdateDocumentRequest{
			Name: d.GetName(), Content: cmp.Or(d.GetSource(), d.GetContent()), Author: d.GetAuthor(), Comment: d.GetComment(),
			Etag: current.GetDocument().GetEtag(), AllowDropAll: true,
		})
	}

	if status.Code(err) == codes.InvalidArgument {
		out.Warnings = append(out.Warnings, fmt.Sprintf("document %s of tenant %s was not restored: %s. Its content is: %s",
			d.GetName(), tenant.FromContext(ctx), status.Convert(err).Message(), d.GetContent()))
		return nil
	}
	if err != nil {
		return fmt.Errorf("document %s of tenant %s: %w", d.GetName(), tenant.FromContext(ctx), err)
	}
	return nil
}

func decode(file []byte) (*backupv1.Backup, error) {
	var number int
	var sum []byte
	line, body, _ := bytes.Cut(file, []byte("\n"))
	if _, err := fmt.Sscanf(string(line), header, &number, &sum); err != nil {
		return nil, errors.New(`the file was not written by "triflow tools backup"`)
	}
	if err := format.Check("the file", number); err != nil {
		return nil, err
	}
	if actual := sha256.Sum256(body); !bytes.Equal(sum, actual[:]) {
		return nil, errors.New("the file is truncated or modified; use another copy")
	}

	b := new(backupv1.Backup)
	return b, proto.Unmarshal(body, b)
}
