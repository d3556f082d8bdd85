package attestation

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

func TestConcurrentKeyCreation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "attestation.key")
	var wg sync.WaitGroup
	keys := make([]string, 4)
	for i := range keys {
		wg.Go(func() {
			var err error
			keys[i], err = PublicKey(path)
			require.NoError(t, err)
		})
	}
	wg.Wait()

	for _, public := range keys {
		require.Equal(t, keys[0], public)
		require.Len(t, public, 44)
	}

	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	left, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	require.Len(t, left, 1, "no temporary files remain")
}

func TestKeyFileValidation(t *testing.T) {
	const block = "-----BEGIN %s-----\n%s\n-----END %[1]s-----\n"
	for name, test := range map[string]struct {
		text string
		mode os.FileMode
		want string
	}{
		"world-readable": {fmt.Sprintf(block, keyType, strings.Repeat("A", 43)+"="), 0o644, "permissions 0644 are too open"},
		"other key type": {fmt.Sprintf(block, "PRIVATE KEY", strings.Repeat("A", 43)+"="), 0o600, "no TRIFLOW RECEIPT KEY block"},
		"empty":          {"", 0o600, "no TRIFLOW RECEIPT KEY block"},
		"short":          {fmt.Sprintf(block, keyType, "AAAA"), 0o600, "must be 32 bytes, got 3"},
		"group-readable": {fmt.Sprintf(block, keyType, strings.Repeat("A", 43)+"="), 0o440, ""},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "key")
			require.NoError(t, os.WriteFile(path, []byte(test.text), 0o600))
			require.NoError(t, os.Chmod(path, test.mode))
			_, err := PublicKey(path)
			if test.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, path)
			require.ErrorContains(t, err, test.want)
		})
	}

	_, err := PublicKey(filepath.Join(t.TempDir(), "nowhere", "key"))
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestPeersFileValidation(t *testing.T) {
	own, err := receipt.NewSigner("a", []byte(strings.Repeat("a", 32)))
	require.NoError(t, err)
	other, err := receipt.NewSigner("b", []byte(strings.Repeat("b", 32)))
	require.NoError(t, err)

	b := fmt.Sprintf("{name: b, address: 'b:7401', public_key: '%s'}", other.PublicKey())
	for text, wants := range map[string][]string{
		"":                       {"at least one instance other than a"},
		"peers: []":              {"peers"},
		"instances: [" + b + "]": nil,
		"instances: [{name: b, address: b}]": {
			`instances[0].public_key: key of instance "b" must be 32 bytes, got 0`, `instances[0].address must be host:port, got "b"`,
		},
		"instances: [" + b + ", {name: c, address: 'c:1', public_key: '" + other.PublicKey() + "'}]": {`instances[1].public_key is already used by "b"`},
		"instances: [" + b + "," + b + "]":                                              {`instances[1].name "b" is already in use`},
		"instances: [{name: a, public_key: '" + own.PublicKey() + "'}, " + b + "]":      nil,
		"instances: [{name: a, public_key: '" + other.PublicKey() + "'}]":               {"instances[0].public_key " + other.PublicKey() + " does not match the local key " + own.PublicKey()},
		"instances: [{name: c, address: 'c:1', public_key: '" + own.PublicKey() + "'}]": {"already used by the local instance"},
		"instances: [" + strings.Repeat(b+",", 65) + "]":                                {"at most 64 entries, got 65"},
	} {
		known, err := parsePeers([]byte(text), own)
		if len(wants) == 0 {
			require.NoError(t, err, text)
			require.Len(t, known.others, 1, text)
		}

		for _, want := range wants {
			require.ErrorContains(t, err, want, text)
		}
	}
}
