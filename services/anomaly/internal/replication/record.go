package replication

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/migration"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/ingest"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
	"github.com/triflow/triflow/services/anomaly/internal/sharedlog"
)

// A record is one of these bytes, followed by the length-prefixed tenant and request.
const (
	kindMetrics      = 'm' // PushRequest
	kindIncrements   = 'i' // AddIncrementsRequest
	kindStoredTraces = 't' // written up to format 9, and ignored
)

var errCorrupt = errors.New("record is corrupt or from a later version")

func encodeRecord(kind byte, tenant string, request proto.Message) ([]byte, error) {
	data, err := proto.Marshal(request)
	return codec.AppendBytes(codec.AppendBytes([]byte{kind}, tenant), data), err
}

// forEachRecord decodes the records of an entry and passes them to visit in order.
func forEachRecord(e sharedlog.Entry, visit func(tenant string, request proto.Message) error) error {
	for _, data := range [][]byte{e.Metrics, e.Other} {
		for r := (codec.Reader{Buf: data}); len(r.Buf) > 0; {
			var request proto.Message
			switch r.Byte() {
			case kindMetrics:
				request = new(handoffv1.PushRequest)
			case kindIncrements:
				request = new(anomalyv1.AddIncrementsRequest)
			case kindStoredTraces:
				request = new(emptypb.Empty)
			}

			name, encoded := string(r.Bytes()), r.Bytes()
			err := errCorrupt
			if request != nil && !r.Failed && decodeRequest(encoded, request) == nil {
				err = visit(name, request)
			}
			if err != nil {
				return fmt.Errorf("apply log entry %v: %w", e.Position, err)
			}
		}
	}
	return nil
}

// decodeRequest also accepts the increments of format 4. The log is append-only, so no migration rewrites them.
func decodeRequest(encoded []byte, request proto.Message) error {
	if err := proto.Unmarshal(encoded, request); err != nil {
		return err
	}
	if in, ok := request.(*anomalyv1.AddIncrementsRequest); ok {
		return migration.UpdateIncrements(in)
	}
	return nil
}

// apply writes an entry to the store of w and stages it in m, which is nil on a standby. It is
// idempotent.
func apply(ctx context.Context, e sharedlog.Entry, w *ingest.Writer, m *monitor.Monitor) error {
	ctx = metricstore.WithWriteTime(ctx, e.Time)
	err := forEachRecord(e, func(name string, request proto.Message) error {
		ctx := tenant.NewContext(ctx, name)
		switch in := request.(type) {
		case *handoffv1.PushRequest:
			b := handoff.Batch{
				Tenant: name, Sender: in.GetSender(), Position: in.GetPosition(), Items: int(in.GetItems()),
				ReceiveTime: in.GetReceiveTime().AsTime(), Payload: in.GetPayload(),
			}
			return w.Write(ctx, b, m)
		case *anomalyv1.AddIncrementsRequest:
			err := w.Store.WriteIncrements(ctx, in)
			if err == nil && m != nil {
				m.StageIncrements(name, in)
			}
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	if m != nil {
		m.SetLogPosition(e.Position.Bytes())
	}
	return w.Store.SetLogPosition(e.Position.Bytes())
}
