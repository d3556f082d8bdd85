package program

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// IngestionOptions configures a "triflow ingestion" process.
type IngestionOptions struct {
	Dir   string            // data directory
	Peers map[string]string // downstream addresses by service name
	Args  []string          // additional arguments
	Env   []string          // additional environment variables
}

// Ingestion is a "triflow ingestion" process listening on ephemeral ports.
type Ingestion struct {
	*Program
	GRPC, HTTP string // OTLP addresses, set by WaitReady
	rpc        *grpc.ClientConn
}

// StartIngestion starts the binary at path.
func StartIngestion(path string, o IngestionOptions) (*Ingestion, error) {
	args := []string{
		"ingestion", "--data", o.Dir, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
	}
	for service, address := range o.Peers {
		args = append(args, "--peer", service+"=static:///"+address)
	}

	p, err := Start(path, o.Env, append(args, o.Args...)...)
	if err != nil {
		return nil, err
	}
	return &Ingestion{Program: p}, nil
}

// WaitReady waits until the process is serving and records its addresses. Call it only once.
func (i *Ingestion) WaitReady(ctx context.Context) error {
	match, err := i.Match(ctx, regexp.MustCompile(`grpc\.address=(\S+) http\.address=(\S+)[\s\S]*msg=serving .*server\.address=(\S+)\n`))
	if err != nil {
		return err
	}

	i.GRPC, i.HTTP = match[0], match[1]
	if i.rpc, err = grpc.NewClient(match[2], grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
		return fmt.Errorf("connect to %s: %w", match[2], err)
	}
	return nil
}

// Ledger returns the ledger of each signal. WaitReady must have succeeded.
func (i *Ingestion) Ledger(ctx context.Context) ([]*ingestionv1.SignalLedger, error) {
	l, err := ingestionv1.NewIngestionServiceClient(i.rpc).GetLedger(ctx, &ingestionv1.GetLedgerRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return nil, fmt.Errorf("get ingestion ledger: %w", err)
	}
	return l.GetSignals(), nil
}

// Stop closes the gRPC connection and calls Program.Stop.
func (i *Ingestion) Stop() error { return errors.Join(i.closeConn(), i.Program.Stop()) }

// Kill closes the gRPC connection and calls Program.Kill.
func (i *Ingestion) Kill() error { return errors.Join(i.closeConn(), i.Program.Kill()) }

func (i *Ingestion) closeConn() (err error) {
	if i.rpc != nil {
		err = i.rpc.Close()
		i.rpc = nil
	}
	return err
}
