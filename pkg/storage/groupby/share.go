package groupby

import (
	"context"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// Share has all processors count some parts, until ctx ends, and gives the sum of their tables for so many groups. counter is called once
// for each processor; what it gives counts a part, named by its index, in the table it was given.
func Share(ctx context.Context, parts, limit int, counter func(*Table) func(part int) error) (*Table, error) {
	tables := make([]*Table, max(min(runtime.GOMAXPROCS(0), parts), 1))
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for i := range tables {
		tables[i] = New(limit)
		count := counter(tables[i])
		g.Go(func() error {
			for {
				part := int(next.Add(1)) - 1
				if part >= parts || ctx.Err() != nil {
					return ctx.Err()
				}
				if err := count(part); err != nil {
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
