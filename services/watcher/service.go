package watcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/informer"
	"github.com/triflow/triflow/services/watcher/internal/monitor"
	"github.com/triflow/triflow/services/watcher/internal/object"
	"github.com/triflow/triflow/services/watcher/internal/problem"
	"github.com/triflow/triflow/services/watcher/internal/sender"
)

const (
	// ownerInterval is the time between two searches for new kinds of owners, and maxOwnerKinds limits those kinds.
	ownerInterval = 5 * time.Second
	maxOwnerKinds = 64
)

// Deps holds the dependencies of a Service. All are required.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
}

// Service watches one cluster.
type Service struct {
	client     rest.Interface
	namespaces []string
	log        *slog.Logger

	informers []*informer.Informer
	monitor   *monitor.Monitor
	sender    *sender.Sender
}

// New returns a Service without connecting. It fails if the configuration or one of its files is invalid.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	client, err := newClient(cfg.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("watcher.kubeconfig: %w", err)
	}

	s := &Service{client: client, namespaces: slices.Compact(slices.Sorted(slices.Values(cfg.Namespaces))), log: deps.Log}
	for _, r := range informer.Resources() {
		s.informers = append(s.informers, s.newInformers(r)...)
	}

	if s.sender, err = sender.New(cfg.endpoint(), cfg.Cluster, deps.Log); err != nil {
		return nil, fmt.Errorf("watcher.endpoint: %w", err)
	}

	var scopes []cluster.Scope
	for _, i := range s.informers {
		scopes = append(scopes, i.Scope())
	}

	s.monitor = monitor.New(scopes, s.sender.Send, deps.Now, deps.Log)
	for _, i := range s.informers {
		i.Handler = s.monitor
	}
	return s, s.registerMetrics(deps.Meter)
}

func newClient(kubeconfig string) (rest.Interface, error) {
	load := rest.InClusterConfig
	if kubeconfig != "" {
		load = func() (*rest.Config, error) { return clientcmd.BuildConfigFromFlags("", kubeconfig) }
	}

	cfg, err := load()
	if err != nil {
		return nil, err
	}

	cfg = dynamic.ConfigFor(cfg)
	cfg.UserAgent = "triflow-watcher"
	cfg.AcceptContentTypes = "application/json"
	cfg.WarningHandler = rest.NoWarnings{}
	cfg.QPS = 50
	cfg.Burst = 100
	return rest.UnversionedRESTClientFor(cfg)
}

// newInformers returns an informer for each scope of a resource.
func (s *Service) newInformers(r informer.Resource) (informers []*informer.Informer) {
	scopes := s.namespaces
	if len(scopes) == 0 || r.Global {
		scopes = []string{""}
	}

	for _, namespace := range scopes {
		informers = append(informers, &informer.Informer{Client: s.client, Resource: r, Namespace: namespace})
	}
	return informers
}

// watchOwners watches the custom resources that own workloads until ctx is done. The role of the watcher may not
// permit that. It omits a kind that has the name of another one.
func (s *Service) watchOwners(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()

	known := map[string]bool{object.KindSecret: true}
	for _, r := range informer.Resources() {
		known[r.Kind] = true
	}

	limit := len(known) + maxOwnerKinds

	for range ctxtime.Ticks(ctx, ownerInterval) {
		tried := map[string]bool{}

		for _, kind := range s.monitor.OwnerKinds() {
			if known[kind.Kind] || tried[kind.Kind] || len(known) == limit {
				continue
			}

			tried[kind.Kind] = true

			r, err := informer.Discover(ctx, s.client, kind)
			if err != nil {
				s.log.Debug("cannot find the resource of an owner", "kind", kind.Kind, "error", err)
				continue
			}

			known[kind.Kind] = true

			for _, i := range s.newInformers(r) {
				i.Handler = s.monitor
				running.Go(func() { i.Run(ctx) })
			}
		}
	}
}

func (s *Service) registerMetrics(meter metric.Meter) error {
	set := instrument.NewSet(meter, "triflow.watcher.")
	watching := set.Gauge("watching", "", "1 if a resource is being watched, and 0 if it is forbidden or the API server is unreachable.")
	dropped := set.ObservableCounter("dropped", "{record}", "Records that did not fit in the queue or that the endpoint rejected.")
	forgotten := set.ObservableCounter("forgotten", "{edit}", "Edits that were dropped from memory before they took effect.")

	_, err := set.Observe(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(dropped, s.sender.Dropped())
		o.ObserveInt64(forgotten, s.monitor.Forgotten())

		for scope, status := range s.monitor.Statuses() {
			if status == monitor.Absent {
				continue
			}

			var value int64
			if status == monitor.Watching {
				value = 1
			}
			o.ObserveInt64(watching, value, metric.WithAttributes(attribute.String("kind", scope.Kind), attribute.String("k8s.namespace.name", scope.Namespace)))
		}
		return nil
	})
	return err
}

// Ready returns nil once each resource has been listed or has failed. It is safe for concurrent use.
func (s *Service) Ready() error {
	if !s.monitor.Started() {
		return errors.New("listing the objects of the cluster")
	}
	return nil
}

// Run watches the cluster until ctx is done. It must be called only once.
func (s *Service) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)

	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	for _, i := range s.informers {
		running.Go(func() { i.Run(ctx) })
	}

	running.Go(func() { s.watchOwners(ctx) })
	running.Go(func() {
		for range ctxtime.Ticks(ctx, problem.Interval) {
			s.monitor.Evaluate()
		}
	})
	return s.sender.Run(ctx)
}
