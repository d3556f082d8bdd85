package sampling

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/certificate"
)

// restartDelay is how long a voter stays offline after a storage failure.
const retryPart = 5 * time.Second

// Deps holds the dependencies of a Service.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Access configures TLS and authentication for SDKs and agents. Nil disables both.
	Access *auth.Control
	// Peers configures TLS between voters. Nil disables it.
	Peers *certificate.Peers
	// Dial connects to another voter's gRPC address and returns a close function. It may be nil for
	// a single voter.
	Dial func(address string) (grpc.ClientConnInterface, func() error, error)
}

// Service is one voter. It has a replica of every log. Its RPCs and Ready may be called by many goroutines.
type Service struct {
	cfg      Config
	deps     Deps
	metrics  *metrics
	port     *port
	asker    *asker
	peers    *peers
	agents   *agents
	traffic  *traffic
	sdks     *sdkServer
	replicas []*replica // the first one has the documents too, of which some are the policies
}

// New opens the stores in deps.Dir and the listeners. Call Run to start serving.
func New(cfg Config, deps Deps) (*Service, error) { return newOn(thisHost(deps.Peers), cfg, deps) }

func newOn(h host, cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Service{cfg: cfg, deps: deps, peers: &peers{dial: deps.Dial, clients: map[string]*remote{}}}
	var err error
	if s.metrics, err = newMetrics(deps.Meter, s.remembered); err != nil {
		return nil, err
	}
	if err := checkLogs(h, deps.Dir, cfg.Logs); err != nil {
		return nil, err
	}
	if s.port, err = newPort(h, cfg.Raft, s.answer); err != nil {
		return nil, err
	}
	s.asker = &asker{port: s.port}
	for n := range cfg.Logs {
		r := &replica{
			number: n, dir: filepath.Join(deps.Dir, logFolder(n)), cfg: cfg, deps: deps, metrics: s.metrics,
			host: h, port: s.port, asker: s.asker, machine: newMachine(),
			proofs: proofs{turn: make(chan struct{}, 1)}, asks: make(chan ask, queuedAsks), stopped: make(chan struct{}),
		}
		s.replicas = append(s.replicas, r)
		r.rules, r.driver = s.replicas[0].machine.rulesNow, &driver{machine: r.machine}
		if r.server, err = answerer(r); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	strategies := &strategies{documents: s, now: deps.Now}
	if s.traffic, err = newTraffic(s, strategies, deps); err != nil {
		return nil, errors.Join(err, s.close())
	}
	if s.sdks, err = newSDKServer(cfg, strategies, deps); err != nil {
		return nil, errors.Join(err, s.close())
	}
	if s.agents, err = newAgents(cfg.OpAMP, deps); err != nil {
		s.sdks.close()
		return nil, errors.Join(err, s.close())
	}
	if err := s.open(); err != nil {
		s.sdks.close()
		return nil, errors.Join(err, s.agents.close(), s.close())
	}
	return s, nil
}

func logFolder(n int) string { return fmt.Sprintf("group-%02d", n) }

// checkGroupCount rejects a change of the group count, which would route traces to groups that do
// not hold their decisions.
func checkLogs(h host, dir string, logs int) error {
	found := 0
	for found < maxLogs {
		if _, err := h.disk.Stat(filepath.Join(dir, logFolder(found))); errors.Is(err, os.ErrNotExist) {
			break
		} else if err != nil {
			return fmt.Errorf("list Raft groups: %w", err)
		}
		found++
	}
	if found > 0 && found != logs {
		return fmt.Errorf("sampling.raft-groups must be %d to match the existing data, got %d", found, logs)
	}
	return nil
}

// open opens the copies of all logs, or none.
func (s *Service) open() error {
	for n, r := range s.replicas {
		if err := r.open(r.ended); err != nil {
			r.ended = err
			for _, opened := range s.replicas[:n] {
				err = errors.Join(err, opened.copied.Load().close())
			}
			return err
		}
	}
	return nil
}

// close gives up what is not a copy of a log.
func (s *Service) close() error {
	s.asker.close()
	return errors.Join(s.peers.close(), s.port.close())
}

// Ready is nil when every log has a leader, and there are policies to judge by.
func (s *Service) Ready() error {
	for _, r := range s.replicas {
		if fault := r.fault.Load(); fault != nil {
			return fmt.Errorf("sampling takes no part in log %d: %s", r.number, *fault)
		}
		if late := r.copied.Load().guard.late.Load(); late != nil {
			return fmt.Errorf("sampling waits for the disk of log %d: %s", r.number, *late)
		}
		node := r.node.Load()
		if node == nil {
			return errors.New("sampling has not started")
		}
		if r.removed.Load() {
			return fmt.Errorf("sampling in log %d: %w", r.number, errRemoved)
		}
		if _, leader := node.LeaderWithID(); leader == "" {
			return fmt.Errorf("sampling has no leader of log %d", r.number)
		}
	}
	if s.replicas[0].rules().epoch == 0 {
		return errors.New("sampling has no policies yet")
	}
	return nil
}

// Run votes, and leads when elected, until ctx ends. Then it hands leadership on, if it can, and closes the stores. A voter
// whose disk hangs or fails leaves the others, says so, and tries again.
func (s *Service) Run(ctx context.Context) error {
	var port sync.WaitGroup
	port.Go(s.port.serve)
	port.Go(func() { s.traffic.run(ctx) })
	port.Go(func() { s.sdks.run(ctx) })
	served := make(chan error, 1)
	port.Go(func() { served <- s.agents.run(ctx, s.replicas[0].machine) })
	err := s.takePart(ctx)
	for ctx.Err() == nil {
		s.sitOut(ctx)
		if ctx.Err() != nil {
			err = nil
			break
		}
		if err = s.open(); err == nil {
			err = s.takePart(ctx)
		}
	}
	if errors.Is(err, context.Canceled) { // while it waited for others to found the cluster
		err = nil
	}
	for _, r := range s.replicas {
		close(r.stopped)
	}
	err = errors.Join(err, <-served, s.close())
	port.Wait()
	return err
}

// takePart runs all logs until ctx ends or one has a fault: a voter that cannot judge by the latest policies, or whose disk
// hangs, is better without any.
func (s *Service) takePart(ctx context.Context) error {
	ctx, leave := context.WithCancel(ctx)
	var spreading sync.WaitGroup
	defer spreading.Wait()
	defer leave()
	spreading.Go(func() { s.spread(ctx) })
	return s.each(func(r *replica) error {
		defer leave()
		r.ended = r.run(ctx)
		return r.ended
	})
}

// sitOut waits before the next try. It says why, and that somebody else leads.
func (s *Service) sitOut(ctx context.Context) {
	for _, r := range s.replicas {
		text := "another log of this voter has a fault"
		if r.ended != nil {
			text = r.ended.Error()
			s.deps.Log.Error("voter takes no part", "raft_group", r.number, "error", r.ended)
		}
		r.fault.Store(&text)
	}
	ctx, cancel := context.WithTimeout(ctx, retryPart)
	defer cancel()
	_ = s.each(func(r *replica) error { r.refuse(ctx); return nil }) // never fails
}

// remembered counts the decisions in all logs, and the memory that they take.
func (s *Service) remembered() (decisions, bytes int) {
	for _, r := range s.replicas {
		n, size := r.machine.size()
		decisions, bytes = decisions+n, bytes+size
	}
	return decisions, bytes
}
