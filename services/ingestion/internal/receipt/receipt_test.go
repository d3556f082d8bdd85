package receipt_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

func TestSignedBytesAreStable(t *testing.T) {
	s := signer(t, "a")
	b := receipt.Batch{Stream: "cart", Sequence: 0x0102030405060708, Signal: handoffv1.Signal_SIGNAL_METRICS}
	r, _, err := receipt.NewStore(s, ring(t, "a"), 10).Sign(at(0x0102030405060708), b, digest("x"))
	require.NoError(t, err)

	d := digest("x")
	signed := "triflow receipt v1" +
		"\x00\x00\x00\x01a" +
		"\x00\x00\x00\x04cart" +
		"\x01\x02\x03\x04\x05\x06\x07\x08" +
		"\x00\x00\x00\x00\x00\x00\x00\x03" +
		"\x00\x00\x00\x20" + string(d[:]) +
		"\x01\x02\x03\x04\x05\x06\x07\x08"
	key := ed25519.NewKeyFromSeed(seed("a")).Public().(ed25519.PublicKey)
	require.True(t, ed25519.Verify(key, []byte(signed), r.Signature[:]))
	require.Equal(t, golden, hex.EncodeToString(r.Signature[:]))
}

func TestProtoRoundTrip(t *testing.T) {
	r, _, err := receipt.NewStore(signer(t, "a"), ring(t), 10).Sign(at(seconds), batch(1), digest("x"))
	require.NoError(t, err)
	got, err := receipt.FromProto(r.Proto())
	require.NoError(t, err)
	require.Equal(t, r, got)
}

func TestFromProtoListsAllErrors(t *testing.T) {
	_, err := receipt.FromProto(&ingestionv1.Receipt{Stream: strings.Repeat("x", 129), Signal: 9, Digest: make([]byte, 33)})
	require.EqualError(t, err, strings.Join([]string{
		"instance name must be 1 to 128 bytes, got 0", "stream must be 1 to 128 bytes, got 129", "signal must be traces, logs or metrics, got 9",
		"digest must be 32 bytes, got 33", "sign_time must be between 1970 and 2262, got 0 s and 0 ns", "signature must be 64 bytes, got 0",
	}, "\n"))
}

func TestSignatureCoversAllFields(t *testing.T) {
	r, _, err := receipt.NewStore(signer(t, "a"), ring(t), 10).Sign(at(seconds), batch(1), digest("x"))
	require.NoError(t, err)

	for name, change := range map[string]func(*receipt.Receipt){
		"instance":  func(r *receipt.Receipt) { r.Instance = "b" },
		"stream":    func(r *receipt.Receipt) { r.Stream += "2" },
		"sequence":  func(r *receipt.Receipt) { r.Sequence++ },
		"signal":    func(r *receipt.Receipt) { r.Signal++ },
		"digest":    func(r *receipt.Receipt) { r.Digest[31]++ },
		"time":      func(r *receipt.Receipt) { r.Time++ },
		"signature": func(r *receipt.Receipt) { r.Signature[0]++ },
	} {
		t.Run(name, func(t *testing.T) {
			changed := r
			change(&changed)

			w := receipt.NewStore(nil, ring(t, "a", "b"), 10)
			_, err := w.Add(sign(t, "b", batch(2), "x"), changed)
			require.ErrorIs(t, err, receipt.ErrSignature)
			require.ErrorContains(t, err, "receipts[1]: ")

			batches, _ := w.Counts()
			require.Zero(t, batches, "one invalid receipt rejects the entire call")
		})
	}
}

func TestUnknownInstanceIsRejected(t *testing.T) {
	r, _, err := receipt.NewStore(signer(t, "stranger"), ring(t), 10).Sign(at(seconds), batch(1), digest("x"))
	require.NoError(t, err)
	_, err = receipt.NewStore(nil, ring(t, "a"), 10).Add(r)
	require.ErrorIs(t, err, receipt.ErrUnknownInstance)
}

func TestKeyringValidation(t *testing.T) {
	_, err := receipt.NewKeyring(map[string]string{"": "", "a": "!", "b": "AAAA", "c": signer(t, "c").PublicKey()})
	require.EqualError(t, err, strings.Join([]string{
		`instance name "" must be 1 to 128 bytes`, `key of instance "a": illegal base64 data at input byte 0`,
		`key of instance "b" must be 32 bytes, got 3`,
	}, "\n"))
}

func TestSignerValidation(t *testing.T) {
	_, err := receipt.NewSigner("", seed("a"))
	require.EqualError(t, err, "instance name must be 1 to 128 bytes, got 0")
	_, err = receipt.NewSigner("a", seed("a")[1:])
	require.EqualError(t, err, "seed must be 32 bytes, got 31")
}

func seed(name string) []byte { return bytes.Repeat([]byte(name[:1]), ed25519.SeedSize) }

// golden is the expected signature. Ed25519 is deterministic.
const golden = "2534122fcb840277eb1ccbbb085ea0357b90fc089e85194b0f7f8bce2bad852e" +
	"d07e63987431f7b48ee17f8649591f958cc9dd25342faf6e2d9bb9873f629c07"
