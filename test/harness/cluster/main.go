// Command cluster runs replicas of the services on Consul, Redis and ClickHouse, with the demo shop,
// until it is interrupted. "make run-cluster" starts it in the root of the repository.
//
// A process that exits is restarted after a delay, so that you can kill any of them and watch the
// failover. Data and logs are in a temporary directory that is deleted on exit.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/test/harness/localcluster"
)

const (
	gatewayAddress = "127.0.0.1:8080"
	replicas       = 2
)

const instructions = `
Triflow is running. Press Ctrl-C to stop it and delete its data.

  Web UI     http://%[1]s
  OTLP       127.0.0.1:4317 (gRPC) and 127.0.0.1:4318 (HTTP)
  Shop       http://127.0.0.1:7070 (control API); a faulty version is deployed in one minute
  Logs       %[2]s/NAME.log

A process that you kill is restarted after %[3]v:
  kill -9 $(cat %[2]s/assembly-0.pid)
`

// supervisor keeps processes running.
type supervisor struct {
	dir          string
	restartDelay time.Duration
	running      sync.WaitGroup
}

func main() {
	s := new(supervisor)
	flag.DurationVar(&s.restartDelay, "restart-delay", time.Minute, "time until a process that has exited is restarted")
	flag.Parse()
	log.SetFlags(log.Ltime)
	if err := s.run(); err != nil {
		log.Fatal(err)
	}
}

func (s *supervisor) run() (err error) {
	if err := checkPrerequisites(); err != nil {
		return err
	}
	if s.dir, err = os.MkdirTemp("", "triflow-cluster-"); err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	err = s.start(ctx)
	if err == nil {
		fmt.Printf(instructions, gatewayAddress, s.dir, s.restartDelay)
		<-ctx.Done()
	}

	interrupted := ctx.Err() != nil
	stop()
	s.running.Wait()
	if !interrupted {
		return err // the logs remain
	}
	return os.RemoveAll(s.dir)
}

func checkPrerequisites() (err error) {
	for _, name := range []string{"triflow", "consul", "redis-server", "chserver"} {
		_, missing := exec.LookPath(name)
		err = errors.Join(err, missing)
	}

	for _, address := range []string{gatewayAddress, "127.0.0.1:4317", "127.0.0.1:4318", "127.0.0.1:7070"} {
		l, inUse := net.Listen("tcp", address)
		if err = errors.Join(err, inUse); inUse == nil {
			_ = l.Close()
		}
	}
	return err
}

func (s *supervisor) start(ctx context.Context) error {
	secret := rand.Text() // signs the webhooks to the shop
	c, err := localcluster.New(localcluster.Options{
		Dir: s.dir, Binary: "triflow", Replicas: replicas, DefaultPorts: true,
		Flags: map[string][]string{"remediation": {
			"--remediation-playbooks=demo/shop/playbooks.yaml", "--remediation-cooldown=0s", "--remediation-webhook-allow=127.0.0.1",
			"--remediation-webhook-secret=" + secret, "--notify-external-url=http://" + gatewayAddress,
		}},
	})
	if err != nil {
		return err
	}

	shop := c.NewProcess("shop", "triflow", "shop", "--fault=bad-deploy", "--webhook-secret="+secret)
	for _, stage := range [][]*localcluster.Process{c.Stores, c.Services, {shop}} {
		for _, p := range stage {
			s.running.Go(func() { s.supervise(ctx, p) })
		}

		for _, p := range stage {
			if err := p.WaitReady(ctx, http.DefaultClient); err != nil {
				return err
			}
			log.Printf("started %s", p.Name)
		}
	}
	return nil
}

// supervise runs p until ctx is done.
func (s *supervisor) supervise(ctx context.Context, p *localcluster.Process) {
	for ctx.Err() == nil {
		err := p.Start()
		if err == nil {
			select {
			case <-p.Exited():
			case <-ctx.Done():
			}
		}
		if err = errors.Join(err, p.Stop()); ctx.Err() == nil {
			log.Printf("%s stopped (%v) and restarts in %v", p.Name, err, s.restartDelay)
			_ = ctxtime.Sleep(ctx, s.restartDelay)
		}
	}
}
