package partition

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/tenant"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Store holds the assignment of one signal. It must be safe for concurrent use.
type Store interface {
	// Load returns the assignment and its etag, or nil and "" if there is none. It may be stale.
	Load(ctx context.Context) (a *handoffv1.Assignment, etag string, err error)
	// Save replaces the assignment. It fails if etag is not current.
	Save(ctx context.Context, a *handoffv1.Assignment, etag string) error
	// Lead acquires or renews the coordinator's lease. It returns false if another holder has it.
	Lead(ctx context.Context, holder string) (bool, error)
}

const (
	// storeTenant is not a valid tenant name, so no public API can read or change assignments.
	storeTenant  = "triflow:partitions"
	leaseTTL     = 10 * time.Second
	readTimeout  = time.Second
	writeTimeout = 5 * time.Second
)

// raftStore keeps an assignment in a document of the sampling service.
type raftStore struct {
	name      string // of the document and the lease
	documents samplingv1.DocumentServiceClient
	leases    samplingv1.LeaseServiceClient
}

// NewRaftStore returns the store for the assignment of a consuming service. sampling is a connection
// to the sampling service.
func NewRaftStore(sampling grpc.ClientConnInterface, service string) Store {
	return raftStore{
		name: "partitions." + service, documents: samplingv1.NewDocumentServiceClient(sampling), leases: samplingv1.NewLeaseServiceClient(sampling),
	}
}

// Load implements Store.
func (s raftStore) Load(ctx context.Context) (*handoffv1.Assignment, string, error) {
	ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, storeTenant), readTimeout)
	defer cancel()

	r, err := s.documents.GetDocument(ctx, &samplingv1.GetDocumentRequest{Name: s.name})
	if status.Code(err) == codes.NotFound {
		return nil, "", nil
	}

	a := new(handoffv1.Assignment)
	if err == nil {
		err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal([]byte(r.GetDocument().GetContent()), a)
	}
	if err != nil {
		return nil, "", fmt.Errorf("read document %s: %w", s.name, err)
	}
	return a, r.GetDocument().GetEtag(), nil
}

// Save implements Store.
func (s raftStore) Save(ctx context.Context, a *handoffv1.Assignment, etag string) error {
	ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, storeTenant), writeTimeout)
	defer cancel()

	content, err := protojson.Marshal(a)
	if err == nil {
		_, err = s.documents.UpdateDocument(ctx, &samplingv1.UpdateDocumentRequest{Name: s.name, Content: string(content), Etag: etag})
	}
	if err != nil {
		return fmt.Errorf("write document %s: %w", s.name, err)
	}
	return nil
}

// Lead implements Store.
func (s raftStore) Lead(ctx context.Context, holder string) (bool, error) {
	ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, storeTenant), writeTimeout)
	defer cancel()

	_, err := s.leases.AcquireLease(ctx, &samplingv1.AcquireLeaseRequest{Name: s.name, Holder: holder, Ttl: durationpb.New(leaseTTL)})
	if err != nil && status.Code(err) != codes.Aborted {
		return false, fmt.Errorf("acquire lease %s: %w", s.name, err)
	}
	return err == nil, nil
}
