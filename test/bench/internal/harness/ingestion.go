package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/test/harness/program"
)

// Ingestion is a "triflow ingestion" process that forwards to a Sink.
type Ingestion struct {
	*program.Ingestion
	admin string
	Sink  *Sink
	data  string
}

// StartIngestion starts the binary with an empty WAL under dir. A positive cores sets GOMAXPROCS.
func StartIngestion(ctx context.Context, binary, dir, durability string, cores int) (_ *Ingestion, err error) {
	g := &Ingestion{}
	defer func() {
		if err != nil {
			err = errors.Join(err, g.Close())
		}
	}()
	if g.data, err = os.MkdirTemp(dir, "triflow-bench-"); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	if g.Sink, err = NewSink(ctx); err != nil {
		return nil, err
	}
	if g.admin, err = FreeAddress(); err != nil {
		return nil, err
	}

	o := program.IngestionOptions{Dir: g.data, Peers: g.Sink.Peers, Args: []string{"--admin", g.admin, "--ingestion-durability", durability}}
	if cores > 0 {
		o.Env = []string{"GOMAXPROCS=" + strconv.Itoa(cores)}
	}
	if g.Ingestion, err = program.StartIngestion(binary, o); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, ReadyTimeout)
	defer cancel()
	if err := g.WaitReady(ctx); err != nil {
		return nil, err
	}

	_, err = g.SpanLedger(ctx) // connect before measuring
	return g, err
}

// SpanLedger returns the ledger for traces.
func (i *Ingestion) SpanLedger(ctx context.Context) (*ingestionv1.SignalLedger, error) {
	all, err := i.Ledger(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, errors.New("ingestion ledger is empty")
	}
	return all[0], nil
}

// Close stops the process and the sink and removes the data.
func (i *Ingestion) Close() (err error) {
	if i.Ingestion != nil {
		err = i.Stop()
	}
	if i.Sink != nil {
		i.Sink.Close()
	}
	return errors.Join(err, os.RemoveAll(i.data))
}
