package receipt_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

// FuzzFromProto checks that every accepted message survives a round trip.
func FuzzFromProto(f *testing.F) {
	good, err := proto.Marshal(sign(f, "a", batch(1), "x").Proto())
	require.NoError(f, err)
	f.Add(good)
	f.Add(good[:len(good)-3])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		var m ingestionv1.Receipt
		if proto.Unmarshal(b, &m) != nil {
			return
		}

		r, err := receipt.FromProto(&m)
		if err != nil {
			return
		}

		again, err := receipt.FromProto(r.Proto())
		require.NoError(t, err)
		require.Equal(t, r, again)
		require.Error(t, ring(t, "b").Verify(r), "the input cannot have b's signature")
	})
}
