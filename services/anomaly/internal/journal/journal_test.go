package journal

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReplayReturnsRecordsWithinLimits(t *testing.T) {
	for name, opts := range map[string]Options{
		"age":  {Retention: 90 * time.Second, MaxBytes: 1 << 20},
		"size": {Retention: time.Hour, MaxBytes: 5},
	} {
		t.Run(name, func(t *testing.T) {
			opts.Dir, opts.Log = t.TempDir(), slog.New(slog.DiscardHandler)
			j, err := Open(opts, nil)
			require.NoError(t, err)
			var written, replayed []Record
			for i := range 4 {
				written = append(written, Record{"acme", time.Unix(int64(60*i), 0), []byte{0, byte(i)}})
				require.NoError(t, j.Append(t.Context(), written[i]))
				_, err = j.log.Append(t.Context(), 1, []byte("corrupt"))
				require.NoError(t, err)
			}
			require.NoError(t, j.Close())
			j, err = Open(opts, func(r Record) error { replayed = append(replayed, r); return nil })
			require.NoError(t, err)
			require.NoError(t, j.Close())
			require.Equal(t, written[2:], replayed)
		})
	}
}
