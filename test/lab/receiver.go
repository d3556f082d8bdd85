//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	collogspb "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	colmetricspb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	coltracepb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/test/lab/internal/recording"
)

const (
	maxRequestBytes = 64 << 20
	connectTimeout  = 10 * time.Second
)

// receiver takes the Collector's exports out of the sandbox, which has no route to other networks.
type receiver struct {
	// Each request goes either to triflow or to writer.
	triflow *grpc.ClientConn
	writer  *recording.Writer
	// Requests are discarded until isEnabled is set.
	isEnabled atomic.Bool
	// isFailing is true if triflow has rejected the latest request.
	isFailing   atomic.Bool
	hasReceived atomic.Bool
	log         *log.Logger

	server  *grpc.Server
	serving sync.WaitGroup
}

// listen serves OTLP/gRPC on dir/otlp.sock until stop is called.
func (r *receiver) listen(dir string) error {
	// The full path may exceed the 107 bytes that the address of a socket can have.
	handle, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer handle.Close()

	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/otlp.sock", handle.Fd())})
	if err != nil {
		return err
	}

	listener.SetUnlinkOnClose(false)

	r.server = grpc.NewServer(grpc.UnknownServiceHandler(r.export), grpc.MaxRecvMsgSize(maxRequestBytes), grpc.WaitForHandlers(true))
	r.serving.Go(func() { _ = r.server.Serve(listener) }) // the Collector logs failed exports
	return nil
}

func (r *receiver) stop() {
	r.server.Stop()
	r.serving.Wait()
}

func (r *receiver) export(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	signal, request := newRequest(method)

	if err := stream.RecvMsg(request); err != nil {
		return err
	}

	response := new(emptypb.Empty) // keeps a partial success as unknown fields
	if !r.isEnabled.Load() {
		return stream.SendMsg(response)
	}

	r.hasReceived.Store(true)

	if r.writer != nil {
		r.writer.Add(signal, request)
		return stream.SendMsg(response)
	}

	// The Collector sets the deadline.
	if err := r.triflow.Invoke(stream.Context(), method, request, response); err != nil {
		if !r.isFailing.Swap(true) {
			r.log.Printf("warning: exports to Triflow fail: %v", err)
		}
		return err
	}

	r.isFailing.Store(false)
	return stream.SendMsg(response)
}

func newRequest(method string) (otlp.Signal, proto.Message) {
	switch method {
	case "/" + coltracepb.TraceService_ServiceDesc.ServiceName + "/Export":
		return otlp.SignalTraces, new(coltracepb.ExportTraceServiceRequest)
	case "/" + collogspb.LogsService_ServiceDesc.ServiceName + "/Export":
		return otlp.SignalLogs, new(collogspb.ExportLogsServiceRequest)
	default:
		return otlp.SignalMetrics, new(colmetricspb.ExportMetricsServiceRequest)
	}
}

// connect returns a connection to an endpoint that has accepted an empty export request.
func connect(ctx context.Context, endpoint string) (*grpc.ClientConn, error) {
	conn, err := grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	if _, err := coltracepb.NewTraceServiceClient(conn).Export(ctx, new(coltracepb.ExportTraceServiceRequest)); err != nil {
		const hint = `run "triflow all", set ENDPOINT=host:port, or set RECORD=directory`
		return nil, errors.Join(fmt.Errorf("%s does not accept OTLP/gRPC; %s: %w", endpoint, hint, err), conn.Close())
	}
	return conn, nil
}
