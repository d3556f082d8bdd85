package document_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

func TestOnlyWritesCountTowardsTenantLimit(t *testing.T) {
	all := document.NewTenants()
	apply := func(owner string, request proto.Message) error {
		_, _, err := all.Apply(1, document.Scope(owner, encode(t, time.Unix(1, 0), request)))
		return err
	}
	require.NoError(t, apply("reader", &samplingv1.ListLeasesRequest{}))
	require.ErrorIs(t, apply("stale", &samplingv1.UpdateDocumentRequest{Name: "a", Etag: "x"}), document.ErrStale)
	write := &samplingv1.UpdateDocumentRequest{Name: "a"}
	for i := range document.MaxTenants {
		require.NoError(t, apply(strconv.Itoa(i), write))
	}
	require.ErrorIs(t, apply("extra", write), document.ErrFull)
	require.Empty(t, all.For("extra").List(""))
	require.NoError(t, apply(tenant.Default, write))
}
