// Package evidenceapi implements the LogEvidenceService.
package evidenceapi

import (
	"context"
	"time"

	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// scanLimit approximately bounds the records of one scan, which then takes about 10 ms.
const scanLimit = 30_000

type server struct {
	evidencev1.UnimplementedLogEvidenceServiceServer
	records func(ctx context.Context, tenant string) (logstore.Reader, error)
}

// New returns a LogEvidenceService. records returns nil for a tenant that has sent no logs.
func New(records func(ctx context.Context, tenant string) (logstore.Reader, error)) evidencev1.LogEvidenceServiceServer {
	return &server{records: records}
}

func rangeQuery(r *evidencev1.Range) logstore.Query {
	return logstore.Query{From: time.UnixMilli(r.GetStart() + 1), Until: time.UnixMilli(r.GetEnd() + 1), ScanLimit: scanLimit}
}
