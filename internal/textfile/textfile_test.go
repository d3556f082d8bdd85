package textfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func write(t *testing.T, data string) string {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(data), 0o600))

	return path
}

func TestUnicodeEncodingsGiveTheSameText(t *testing.T) {
	for name, data := range map[string]string{
		"UTF-8":             "Zü\n",
		"UTF-8 with a mark": "\ufeffZü\n",
		"UTF-16LE":          "\xff\xfeZ\x00\xfc\x00\n\x00",
		"UTF-16BE":          "\xfe\xff\x00Z\x00\xfc\x00\n",
	} {
		text, err := Read(write(t, data))
		require.NoError(t, err, name)
		require.Equal(t, "Zü\n", string(text), name)
	}
}

func TestOtherEncodingsAreRefusedWithTheLineAndTheFix(t *testing.T) {
	for data, line := range map[string]string{"a\nZ\xfcrich\n": "2", "Z\x00\n\x00": "1"} {
		path := write(t, data)

		_, err := Read(path)
		require.EqualError(t, err, path+": line "+line+": the text has another encoding, or is binary; save the file as UTF-8")

		text, err := ReadUnchecked(path)
		require.NoError(t, err)
		require.Equal(t, data, string(text))
	}
}
