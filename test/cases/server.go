package cases

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/test/harness/export"
	"github.com/triflow/triflow/test/harness/program"
)

// server is a running "triflow all" process.
type server struct {
	*program.Program
	rest string // http://host:port
	http string // http://host:port of OTLP over HTTP
	conn *grpc.ClientConn
	rss  int64 // bytes, at startup
}

// start runs the binary with its data in dir. The caller must call close.
func start(ctx context.Context, binary, dir string) (_ *server, err error) {
	p := &server{}
	p.Program, err = program.Start(binary, nil, "all", "--data", dir, "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--sampling-opamp", "127.0.0.1:0", "--assembly-trace-idle-timeout", "2s")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = p.Kill() // keep the original error
		}
	}()

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	match, err := p.Match(ctx, regexp.MustCompile(`Home page +(http://\S+)[\s\S]*OTLP +(\S+) over gRPC, (\S+) over HTTP[\s\S]*Data `))
	if err != nil {
		return nil, err
	}

	p.rest, p.http = match[0], match[2]
	p.conn, err = grpc.NewClient(match[1], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(export.Codec{})))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", match[1], err)
	}

	p.rss, err = p.RSS()
	return p, err
}

// close stops the process and requires a clean exit.
func (srv *server) close() error {
	if err := srv.conn.Close(); err != nil {
		return err
	}
	return srv.Stop()
}

func (srv *server) alive() bool {
	select {
	case <-srv.Exited():
		return false
	default:
		return true
	}
}

// getRaw returns the status code and body of a REST request.
func (srv *server) getRaw(path string) (code int, body []byte, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, srv.rest+path, nil)
	if err != nil {
		return 0, nil, err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()

	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}

// getJSON decodes a REST response into out. found is false for 404.
func (srv *server) getJSON(path string, out any) (found bool, err error) {
	code, body, err := srv.getRaw(path)
	switch {
	case err != nil:
		return false, err
	case code == http.StatusNotFound:
		return false, nil
	case code != http.StatusOK:
		return false, fmt.Errorf("GET %s: %d: %s", path, code, body)
	}
	if err := json.Unmarshal(body, out); err != nil {
		return false, fmt.Errorf("GET %s: %w", path, err)
	}
	return true, nil
}

// ledger holds the counts of ingestion, summed over all signals, and of assembly.
type ledger struct {
	accepted, rejected, backlog int
	received, duplicates        int // spans, counted by assembly
}

func (srv *server) ledger() (ledger, error) {
	var in struct {
		Signals []struct {
			Accepted, Backlog string
			Rejected          []struct{ Items string }
		}
	}
	if _, err := srv.getJSON("/api/v1/ingestion/ledger", &in); err != nil {
		return ledger{}, err
	}
	var out struct{ Received, Duplicates string }
	if _, err := srv.getJSON("/api/v1/ledger", &out); err != nil {
		return ledger{}, err
	}

	a := ledger{received: number(out.Received), duplicates: number(out.Duplicates)}
	for _, s := range in.Signals {
		a.accepted += number(s.Accepted)
		a.backlog += number(s.Backlog)
		for _, r := range s.Rejected {
			a.rejected += number(r.Items)
		}
	}
	return a, nil
}

// number parses a 64-bit integer encoded as a JSON string. It returns 0 if s is invalid.
func number(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// drain waits until ingestion has forwarded everything it accepted.
func (srv *server) drain(ctx context.Context) error {
	return eventually(ctx, time.Minute, func() error {
		a, err := srv.ledger()
		if err == nil && a.backlog != 0 {
			err = fmt.Errorf("ingestion still has a backlog of %d items", a.backlog)
		}
		return err
	})
}

// eventually retries until try succeeds. On timeout it returns the last error.
func eventually(ctx context.Context, limit time.Duration, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()

	for {
		err := try()
		if err == nil {
			return nil
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}
