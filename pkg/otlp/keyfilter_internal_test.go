package otlp

import (
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

func TestKeyFilterHasNoFalseNegatives(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var b []byte
		var keys []string
		for range rapid.IntRange(0, 12).Draw(rt, "attributes") {
			key := rapid.StringN(0, 8, 200).Draw(rt, "key")
			kv, err := proto.Marshal(&commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: rapid.String().Draw(rt, "value")}}})
			require.NoError(t, err)
			if rapid.Bool().Draw(rt, "key again") { // the last occurrence wins
				key = rapid.String().Draw(rt, "other key")
				kv = protowire.AppendString(protowire.AppendTag(kv, 1, protowire.BytesType), key)
			}

			b, keys = protowire.AppendBytes(protowire.AppendTag(b, 9, protowire.BytesType), kv), append(keys, key)
		}

		all := Range{Len: uint32(len(b))}
		filter := newKeyFilter(b, all, 9)
		for _, key := range append(keys, "http.request.method") {
			if _, found := findAttr(b, all, 9, key); found {
				require.True(t, filter.MayContain(key), "key %q", key)
			}
		}
	})
}

func TestKeyFilterFalsePositiveRate(t *testing.T) {
	usual := []string{
		"http.request.method", "url.path", "server.address", "server.port", "user.id", "user_agent.original", "network.peer.address",
		"thread.name", "http.response.status_code", "shop.region",
	}
	k := KeyFilter{low: filterInitialized}
	for _, key := range usual {
		b := keyBits(key)
		k.low, k.high = k.low|b.low, k.high|b.high
	}

	possible := 0
	others := []string{
		"db.system", "db.system.name", "messaging.system", "messaging.destination.name", "peer.service", "net.peer.name", "net.peer.port",
		"rpc.system", "rpc.service", "error.type", "exception.type", "db.namespace", "db.name", "http.url", "http.target", "url.full", "bench.keep",
		"feature_flag.key", "tenant", "customer.tier",
	}
	for _, key := range others {
		if k.MayContain(key) {
			possible++
		}
	}
	require.LessOrEqual(t, possible, 1)
}
