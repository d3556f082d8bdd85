//go:build cgo

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	chproto "github.com/ClickHouse/ch-go/proto"
	"github.com/ClickHouse/clickhouse-go/v2/lib/column"
	"github.com/ClickHouse/clickhouse-go/v2/lib/proto"
)

// minUpgradedRevision is the first protocol revision with a serialization flag per column.
const minUpgradedRevision = 54454

// upgradeNative converts Native blocks from revision 0, which libchdb writes, to the client's revision.
func upgradeNative(in []byte, revision uint64) ([]byte, error) {
	var out chproto.Buffer
	for r := chproto.NewReader(bytes.NewReader(in)); ; {
		b := proto.Block{ServerContext: &column.ServerContext{Timezone: time.UTC}}
		err := b.Decode(r, 0)
		switch {
		case errors.Is(err, io.EOF) && len(b.Columns) == 0:
			return out.Buf, nil
		case err == nil && b.Rows() == 0:
			encodeEmpty(&out, &b)
		case err == nil:
			err = b.Encode(&out, revision)
		}
		if err != nil {
			return nil, fmt.Errorf("convert Native block: %w", err)
		}
	}
}

// encodeEmpty omits the LowCardinality prefixes that Block.Encode would write.
func encodeEmpty(out *chproto.Buffer, b *proto.Block) {
	chproto.BlockInfo{BucketNum: -1}.Encode(out)
	out.PutUVarInt(uint64(len(b.Columns)))
	out.PutUVarInt(0)

	for _, c := range b.Columns {
		out.PutString(c.Name())
		out.PutString(string(c.Type()))
		out.PutBool(false)
	}
}
