package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/internal/sharedclock"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/test/bench/internal/fleet"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	dayRetention = "6h"
	// rolloutInterval is the time after which each service replaces its pods.
	rolloutInterval = 8 * time.Hour
	// maxLead is how far the clock may advance before the telemetry has been dispatched.
	maxLead = 5 * time.Second
)

// DaySuite replays the fleet as fast as Triflow takes it, to show whether memory, disk and the time of a restart
// level off. The binary must be built with the tag "replay", so that its clock follows the telemetry.
type DaySuite struct {
	Services int
	// Duration is divided into 24 rows. The process restarts after a quarter, after half and at the end.
	Duration time.Duration
}

// tracesPerSecond is that of the fleet suite with 200 services. A smaller fleet has less traffic, and so replays faster.
func (s DaySuite) tracesPerSecond() float64 { return float64(s.Services) / 2 }

// Measure runs the replay and prints each row to progress.
func (s DaySuite) Measure(ctx context.Context, env report.Environment, binary, dir string, progress io.Writer) (_ report.Section, err error) {
	const rowCount = 24

	d, err := s.start(ctx, binary, dir)
	if err != nil {
		return report.Section{}, err
	}
	defer func() { err = errors.Join(err, d.close()) }()

	var rows strings.Builder

	for n := 1; n <= rowCount; n++ {
		if err := d.replay(ctx, s.Duration/rowCount); err != nil {
			return report.Section{}, err
		}

		row, err := d.describe(ctx)
		if err != nil {
			return report.Section{}, err
		}

		restart := ""
		if n == rowCount/4 || n == rowCount/2 || n == rowCount {
			if restart, err = d.restart(ctx); err != nil {
				return report.Section{}, err
			}
		}

		elapsed := time.Duration(n) * s.Duration / rowCount
		if _, err := fmt.Fprintf(io.MultiWriter(&rows, progress), "| %.3g | %s | %s |\n", elapsed.Hours(), row, restart); err != nil {
			return report.Section{}, err
		}
	}

	return report.Section{Title: "A day of telemetry", Text: fmt.Sprintf(`%s
The load of the fleet suite with %d services and %g traces/s is replayed at full speed, with a clock that follows it.
Each service replaces its pods every %v. All telemetry has a retention of %s. Peak RSS counts from the last start.
The Prometheus TSDB dates its blocks with the system clock, so they do not expire in a replay. They count under "series".

| hours | RSS | peak RSS | traces | logs | series | other files | incidents | stop, start |
|--:|--:|--:|--:|--:|--:|--:|--:|--:|
%s`, env, s.Services, s.tracesPerSecond(), rolloutInterval, dayRetention, &rows)}, nil
}

// dayRun is the state of a replay.
type dayRun struct {
	fleetRun
	clock    *sharedclock.Clock
	clockDir string
}

func (s DaySuite) start(ctx context.Context, binary, dir string) (*dayRun, error) {
	clockDir, err := os.MkdirTemp(dir, "triflow-clock-")
	if err != nil {
		return nil, err
	}

	path := filepath.Join(clockDir, "clock")
	d := &dayRun{clockDir: clockDir}

	if d.clock, err = sharedclock.Open(path); err != nil {
		return nil, errors.Join(err, d.close())
	}

	d.now = time.Now().Truncate(time.Second).Add(-s.Duration)
	d.clock.Set(d.now)
	d.incidents = map[string]bool{}
	d.system = fleet.New(s.Services, d.now)
	d.system.RolloutInterval = rolloutInterval
	d.system.TracesPerSecond = s.tracesPerSecond()

	if err := os.Setenv(sharedclock.PathVariable, path); err != nil {
		return nil, errors.Join(err, d.close())
	}

	d.triflow, err = startTriflow(ctx, binary, dir,
		"--assembly-retention", dayRetention, "--logs-retention", dayRetention, "--anomaly-series-retention", dayRetention)
	if err == nil {
		err = d.connect()
	}
	if err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d, nil
}

func (d *dayRun) connect() (err error) {
	d.conn, err = grpc.NewClient(d.otlp, grpc.WithTransportCredentials(insecure.NewCredentials()))
	return err
}

func (d *dayRun) close() (err error) {
	if d.conn != nil {
		err = d.conn.Close()
	}
	if d.triflow != nil {
		err = errors.Join(err, d.stop())
	}
	return errors.Join(err, os.RemoveAll(d.clockDir))
}

// replay sends the telemetry of the next period, and advances the clock with it.
func (d *dayRun) replay(ctx context.Context, period time.Duration) error {
	for end := d.now.Add(period); d.now.Before(end); d.now = d.now.Add(time.Second) {
		if next := d.now.Add(time.Second); d.clock.Now().Before(next) {
			d.clock.Set(next)
		}

		if err := d.export(ctx, d.system.Second(d.now)); err != nil {
			return err
		}

		if d.now.Truncate(maxLead).Equal(d.now) {
			if err := d.awaitDispatch(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitDispatch waits until ingestion has passed all telemetry to the other services.
func (d *dayRun) awaitDispatch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, harness.DrainTimeout)
	defer cancel()

	for {
		var ledger ingestionv1.GetLedgerResponse
		if err := d.call(ctx, http.MethodGet, "/api/v1/ingestion/ledger", nil, &ledger); err != nil {
			return err
		}

		var backlog uint64
		for _, signal := range ledger.GetSignals() {
			backlog += signal.GetBacklog()
		}

		if backlog == 0 {
			return nil
		}
		if err := program.Sleep(ctx, 5*time.Millisecond); err != nil {
			return fmt.Errorf("wait for a backlog of %d items: %w", backlog, err)
		}
	}
}

// describe returns the cells for memory, disk and incidents.
func (d *dayRun) describe(ctx context.Context) (string, error) {
	rss, errRSS := d.RSS()
	peak, errPeak := d.PeakRSS()
	other, errSize := d.size("")
	_, errIncidents := d.newCauses(ctx)

	if err := errors.Join(errRSS, errPeak, errSize, errIncidents); err != nil {
		return "", err
	}

	cells := []string{report.Mebibytes(rss), report.Mebibytes(peak)}

	for _, service := range []string{"assembly", "logs", "anomaly"} {
		size, err := d.size(service)
		if err != nil {
			return "", err
		}

		cells = append(cells, report.Mebibytes(size))
		other -= size
	}
	return strings.Join(append(cells, report.Mebibytes(other), fmt.Sprint(len(d.incidents))), " | "), nil
}

// restart stops and starts the process, and returns the time that each took.
func (d *dayRun) restart(ctx context.Context) (string, error) {
	began := time.Now()

	if err := errors.Join(d.conn.Close(), d.Stop()); err != nil {
		return "", err
	}

	stopped := time.Now()

	if err := d.launch(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("%.1f s, %.1f s", stopped.Sub(began).Seconds(), time.Since(stopped).Seconds()), d.connect()
}
