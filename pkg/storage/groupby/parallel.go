package groupby

import (
	"context"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/membudget"
)

// Parallel aggregates parts 0 to parts-1 on all CPUs and returns the merged table, which has at
// most limit groups. It calls newWorker once per goroutine; the returned function adds one part to
// that worker's table. Parallel stops at the first error or when ctx is canceled. It reports the
// size of the tables to membudget.Hold.
func Parallel(ctx context.Context, parts, limit int, newWorker func(*Table) func(part int) error) (*Table, error) {
	tables := make([]*Table, max(min(runtime.GOMAXPROCS(0), parts), 1))
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for i := range tables {
		tables[i] = New(limit)
		count := newWorker(tables[i])
		g.Go(func() error {
			for {
				part := int(next.Add(1)) - 1
				if part >= parts || ctx.Err() != nil {
					return ctx.Err()
				}

				previousBytes := tables[i].bytes

				if err := count(part); err != nil {
					return err
				}

				if err := membudget.Hold(ctx, tables[i].bytes-previousBytes); err != nil {
					return err
				}
			}
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}

	for _, t := range tables[1:] {
		tables[0].Merge(t)
	}
	return tables[0], nil
}
