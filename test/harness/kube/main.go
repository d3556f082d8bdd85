// Command kube runs the cluster of the integration tests until it is interrupted. "make kube" starts
// it in the root of the repository.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/triflow/triflow/internal/testing/kubetest"
)

const instructions = `Kubernetes is running with simulated nodes. Press Ctrl-C to delete it.

To use kubectl:
  export KUBECONFIG=%s PATH=$PWD/.bin/conda/bin:$PATH

To let Triflow change the namespace "shop":
  .bin/triflow all --remediation-kube-config %s --remediation-kube-namespaces shop
`

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	cluster, err := kubetest.Start(ctx, ".")
	if err != nil {
		return err
	}
	defer cluster.Close()
	if err := cluster.AddNamespace(ctx, "shop"); err != nil {
		return err
	}
	fmt.Printf(instructions, cluster.AdminConfig, cluster.TriflowConfig)
	<-ctx.Done()
	return nil
}
