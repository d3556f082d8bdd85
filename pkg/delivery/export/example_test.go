package export_test

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// This example exports a WAL to a primary backend with a standby.
func Example() {
	deliver := func(ctx context.Context, log handoff.Source) error {
		x, err := export.New(export.Config{
			Name: "tempo", Signal: traces,
			Endpoints: []export.Endpoint{
				{URL: "grpc://tempo-0:4317"},
				{
					URL: "https://tempo.example.com", Priority: 1, Headers: map[string]string{"X-Scope-OrgID": "acme"},
					Secrets: map[string]export.Secret{"Authorization": {Env: "TEMPO_TOKEN", Prefix: "Bearer "}},
				},
			},
		}, export.Deps{
			Now: time.Now, Rand: rand.Float64, Log: slog.Default(), LookupEnv: os.LookupEnv,
			OnFault: func(f export.Fault) { slog.Warn("fault", "kind", f.Kind, "subject", f.Subject) },
		})
		if err != nil {
			return err
		}

		p, err := handoff.NewDispatcher(handoff.DispatcherConfig{Sender: "ingestion-0", Signal: traces, Source: log, Consumer: x})
		if err != nil {
			return err
		}

		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return x.Run(ctx) })
		g.Go(func() error { return p.Run(ctx) })
		return g.Wait()
	}
	_ = deliver
}
