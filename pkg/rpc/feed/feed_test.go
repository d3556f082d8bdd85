package feed

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/rpc"
)

// A reader switches between two copies that lag behind a source, which overflows and is reset.
func TestReaderGetsEveryEventOnceOrLearnsOfLoss(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		source, copies := New(), []*Feed{NewCopy(), NewCopy()}
		position := source.End()
		published, next := 0, 0 // each ID is the number of earlier events
		mayLose := false

		publish := func(n int) {
			for range n {
				source.Publish("default", strconv.Itoa(published))
				published++
			}
		}

		t.Repeat(map[string]func(*rapid.T){
			"publish": func(*rapid.T) { publish(1) },
			"lose": func(t *rapid.T) {
				switch rapid.IntRange(0, 30).Draw(t, "cause") {
				case 15:
					publish(Capacity + 1)
				case 16, 17, 18:
					source.Reset()
				default:
					t.Skip()
				}

				mayLose = true
			},
			"pull": func(t *rapid.T) {
				c := rapid.SampledFrom(copies).Draw(t, "copy")
				c.mergeEncoded(source.Read(c.End()).encode())
			},
			"read": func(t *rapid.T) {
				batch := rapid.SampledFrom(copies).Draw(t, "copy").Read(position)
				position = batch.End()
				if batch.Lost {
					require.True(t, mayLose)

					next = -1
				}

				for _, event := range batch.Events {
					id, _ := strconv.Atoi(event.GetId())
					if next >= 0 && id != next {
						t.Fatalf("got event %d, want %d", id, next)
					}

					next = id + 1
				}
			},
		})
	})
}

func TestReaderBeyondCapacityHasLostEvents(t *testing.T) {
	f := New()
	start := f.End()

	for range Capacity {
		f.Publish("default", "a")
	}
	require.False(t, f.Read(start).Lost)

	f.Publish("default", "b")
	require.True(t, f.Read(start).Lost)
	require.Len(t, f.Read(start.Add(1)).Events, Capacity)
}

func TestOnlyCleanStopKeepsPositions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "feed")
	first := New()
	position := first.End()
	first.Publish("default", "a")
	require.NoError(t, first.Save(path))

	restarted := New()
	require.NoError(t, restarted.Restore(path))
	require.False(t, restarted.Read(position).Lost)
	require.Equal(t, "a", restarted.Read(position).Events[0].GetId())

	crashed := New()
	require.NoError(t, crashed.Restore(path))
	require.True(t, crashed.Read(position).Lost)

	require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
	require.ErrorContains(t, crashed.Restore(path), "damaged")
	require.NoFileExists(t, path)
}

func TestCopyFollowsSource(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	interceptors, err := rpc.NewInterceptors(log, noop.Meter{}, time.Minute)
	require.NoError(t, err)

	source, copied := New(), NewCopy()
	local := rpc.NewLocal(interceptors, time.Minute)
	source.Register(local)

	ctx, cancel := context.WithCancel(t.Context())

	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	following.Go(func() { copied.Follow(ctx, local.Conn(), log) })

	for _, id := range []string{"a", "b"} {
		position := source.End()
		source.Publish("acme", id)

		batch := copied.Read(position)
		for len(batch.Events) == 0 {
			<-batch.Changed
			batch = copied.Read(position)
		}
		require.False(t, batch.Lost)
		require.Equal(t, id, batch.Events[0].GetId())
	}
}
