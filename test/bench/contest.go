package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	"github.com/triflow/triflow/test/export"
	"github.com/triflow/triflow/test/program"
)

const (
	contestRounds = 3
	// A process is idle when it takes less than idleShare of a core for idleSpan.
	idleSpan, idleShare = 2 * time.Second, 0.1
	idleLimit           = 3 * time.Minute
)

//go:embed collector-queue.yaml
var collectorQueue []byte

//go:embed collector-tail.yaml
var collectorTail []byte

// contest gives the same load to Triflow and to an OpenTelemetry Collector in turns: on a machine that others use too,
// only the ratio of what ran side by side can be trusted.
type contest struct {
	title  string
	config []byte // of the Collector
	ours   func(ctx context.Context, binary, dir string) (rival, error)
	load   load
	rounds [][2]effort // Triflow's and the Collector's
}

// rival is a process that takes OTLP over gRPC.
type rival struct {
	*program.Program
	otlp string
	stop func() error
}

// effort is what one round cost one of the two.
type effort struct {
	spans   uint64
	window  time.Duration
	cpu     time.Duration // of the process until it was idle again
	peakRSS int64
	took    spread
}

func (e effort) micros() float64    { return float64(e.cpu.Microseconds()) / float64(e.spans) }
func (e effort) perSecond() float64 { return float64(e.spans) / e.window.Seconds() }

// newContests gives both: up to durable and handed on, and up to sampled.
func newContests(duration time.Duration) []*contest {
	of := load{duration: duration, connections: 8, shape: wideShape(512)}
	return []*contest{
		{title: "durable and handed on", config: collectorQueue, ours: rivalIngestion, load: of},
		{title: "sampled by whole traces", config: collectorTail, ours: rivalWhole, load: of},
	}
}

func rivalIngestion(ctx context.Context, binary, dir string) (rival, error) {
	g, err := startIngestion(ctx, binary, dir, "always", 0)
	if err != nil {
		return rival{}, err
	}
	return rival{g.Program, g.GRPC, g.close}, nil
}

// rivalWhole judges by the policies that the Collector's configuration has.
func rivalWhole(ctx context.Context, binary, dir string) (rival, error) {
	set, _, err := importer.Collector(collectorTail)
	if err != nil {
		return rival{}, fmt.Errorf("import policies: %w", err)
	}
	t, err := startTriflow(ctx, binary, dir)
	if err != nil {
		return rival{}, err
	}
	if err := t.judge(ctx, set); err != nil {
		return rival{}, errors.Join(err, t.stop())
	}
	return rival{t.Program, t.otlp, t.stop}, nil
}

// measure runs all rounds and tells of each.
func (c *contest) measure(ctx context.Context, binary, collector, dir string, progress io.Writer) error {
	for range contestRounds {
		var round [2]effort
		for i, start := range []func() (rival, error){
			func() (rival, error) { return c.ours(ctx, binary, dir) },
			func() (rival, error) { return startCollector(ctx, collector, dir, c.config) },
		} {
			r, err := start()
			if err != nil {
				return err
			}
			round[i], err = c.run(ctx, r)
			if err := errors.Join(err, r.stop()); err != nil {
				return fmt.Errorf("%s: %w", c.title, err)
			}
		}
		c.rounds = append(c.rounds, round)
		if _, err := fmt.Fprintf(progress, "%s: %.2f and %.2f CPU-µs a span, %s and %s spans/s\n", c.title, round[0].micros(), round[1].micros(),
			thousands(round[0].perSecond()), thousands(round[1].perSecond())); err != nil {
			return err
		}
	}
	return nil
}

// run sends the load twice, each time to a process that has nothing else to do. The first time it touches its memory, grows
// its tables and connects, which is not measured.
func (c *contest) run(ctx context.Context, r rival) (e effort, err error) {
	senders, err := c.load.senders()
	if err != nil {
		return e, err
	}
	if _, err := c.send(ctx, r, senders); err != nil {
		return e, fmt.Errorf("warm up: %w", err)
	}
	return c.send(ctx, r, senders)
}

// send sends the load, and waits until the process has nothing left to do.
func (c *contest) send(ctx context.Context, r rival, senders []exports) (e effort, err error) {
	before, err := r.CPU()
	if err != nil {
		return e, err
	}
	sent, err := c.load.run(ctx, r.otlp, senders)
	if err != nil {
		return e, err
	}
	after, err := idle(ctx, r.CPU)
	if err != nil {
		return e, err
	}
	e = effort{spans: sent.spans, window: sent.window, cpu: after - before, took: spreadOf(sent.took)}
	e.peakRSS, err = r.PeakRSS()
	return e, err
}

// idle waits until a process rests for longer than it waits for late spans, and gives its time on cores before that.
func idle(ctx context.Context, cpu func() (time.Duration, error)) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, idleLimit)
	defer cancel()
	least := time.Now().Add(10 * time.Second)
	for {
		before, err := cpu()
		if err != nil {
			return 0, err
		}
		if err := wait(ctx, idleSpan); err != nil {
			return 0, fmt.Errorf("wait until the process is idle: %w", err)
		}
		after, err := cpu()
		if err != nil {
			return 0, err
		}
		if float64(after-before) < idleShare*float64(idleSpan) && time.Now().After(least) {
			return before, nil
		}
	}
}

// startCollector starts a Collector that hands on to a server which takes all.
func startCollector(ctx context.Context, binary, dir string, config []byte) (_ rival, err error) {
	data, err := os.MkdirTemp(dir, "triflow-bench-")
	if err != nil {
		return rival{}, fmt.Errorf("make data folder: %w", err)
	}
	stop := []func() error{func() error { return os.RemoveAll(data) }}
	end := func() (err error) {
		for _, f := range slices.Backward(stop) {
			err = errors.Join(err, f())
		}
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, end())
		}
	}()
	file := data + "/config.yaml"
	if err := os.WriteFile(file, config, 0o600); err != nil {
		return rival{}, fmt.Errorf("write configuration: %w", err)
	}
	at, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return rival{}, fmt.Errorf("listen for the Collector: %w", err)
	}
	server := takesAll()
	stop = append(stop, func() error { server.Stop(); return nil })
	go func() { _ = server.Serve(at) }() // ends by Stop
	address, err := freeAddress()
	if err != nil {
		return rival{}, err
	}
	p, err := program.Start(binary, []string{"DATA=" + data, "OTLP_LISTEN=" + address, "OTLP_SINK=" + at.Addr().String()}, "--config", file)
	if err != nil {
		return rival{}, err
	}
	stop = append(stop, p.Stop)
	return rival{p, address, end}, reachable(ctx, address, p)
}

// takesAll is an OTLP server for traces that looks at nothing.
func takesAll() *grpc.Server {
	return grpc.NewServer(grpc.MaxRecvMsgSize(sinkMessage), grpc.ForceServerCodecV2(export.Codec{}),
		grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			var body []byte
			if err := s.RecvMsg(&body); err != nil {
				return err
			}
			return s.SendMsg([]byte{})
		}))
}

// reachable waits until somebody listens.
func reachable(ctx context.Context, address string, p *program.Program) error {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-p.Ended():
			return fmt.Errorf("the Collector has ended; it said:\n%s", p.Output())
		default:
		}
		if err := wait(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("reach the Collector: %w; it said:\n%s", err, p.Output())
		}
	}
}

// contestSection is the page's part on all contests.
func contestSection(from origin, all []*contest) section {
	of := all[0].load
	var b strings.Builder
	fmt.Fprintf(&b, `%s
The same load in turns, %d rounds: %d connections send exports of %d spans for %v over OTLP/gRPC, the next when the last was answered.
Each process had the same load before, unmeasured, and had become idle after it, so that the figures are of steady work and not of its
start; only the peak of RSS is of both. CPU is that of the process until it was idle again. The ratio is that of the medians. The Collector's configurations are
`+"`test/bench/collector-*.yaml`"+`: one acknowledges what its queue has on disk, as `+"`triflow ingestion`"+` does; the other samples
by the same policies as `+"`triflow all`"+`, which also syncs to disk, agrees on each decision, stores what is kept, and counts before sampling.

| | CPU-µs a span | the Collector's | ratio | spans/s | the Collector's | peak RSS | the Collector's | export p99, ms | the Collector's |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`, from, contestRounds, of.connections, of.shape.spans, of.duration)
	for _, c := range all {
		b.WriteString(c.row())
	}
	return section{"Beside an OpenTelemetry Collector", b.String()}
}

func (c *contest) row() string {
	median := func(of func(effort) float64) (ours, theirs float64) {
		var all [2][]float64
		for _, r := range c.rounds {
			all[0], all[1] = append(all[0], of(r[0])), append(all[1], of(r[1]))
		}
		slices.Sort(all[0])
		slices.Sort(all[1])
		return all[0][len(all[0])/2], all[1][len(all[1])/2]
	}
	cpu, theirCPU := median(effort.micros)
	rate, theirRate := median(effort.perSecond)
	rss, theirRSS := median(func(e effort) float64 { return float64(e.peakRSS) })
	p99, theirP99 := median(func(e effort) float64 { return float64(e.took.p99) })
	return fmt.Sprintf("| %s | %.2f | %.2f | %.1f | %s | %s | %s | %s | %s | %s |\n", c.title, cpu, theirCPU, theirCPU/cpu, thousands(rate), thousands(theirRate),
		mebibytes(int64(rss)), mebibytes(int64(theirRSS)), millis(time.Duration(p99)), millis(time.Duration(theirP99)))
}
