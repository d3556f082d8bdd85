#!/usr/bin/env bash
# github.com/kitex-contrib/obs-opentelemetry v0.2.6 with Kitex v0.11.3 over the gRPC transport: when a handler
# calls another service, the server span of that call often has the wrong parent. It is then the child of the
# client span that called the handler. The call looks unanswered, and the first call has two server spans.
# Exits non-zero if the output differs from the expected line below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat >main.go <<'GO'
package main

import (
	"context"
	"fmt"
	"net"

	"github.com/cloudwego/kitex/client"
	"github.com/cloudwego/kitex/pkg/klog"
	"github.com/cloudwego/kitex/pkg/serviceinfo"
	"github.com/cloudwego/kitex/pkg/streaming"
	"github.com/cloudwego/kitex/pkg/transmeta"
	"github.com/cloudwego/kitex/server"
	"github.com/cloudwego/kitex/transport"
	"github.com/kitex-contrib/obs-opentelemetry/tracing"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/types/known/emptypb"
)

type handler func(context.Context)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func handle(ctx context.Context, h, args, _ any) error {
	stream := args.(*streaming.Args).Stream
	must(stream.RecvMsg(new(emptypb.Empty)))
	h.(handler)(ctx)
	return stream.SendMsg(new(emptypb.Empty))
}

// start runs a service and returns a function that calls it.
func start(name string, h handler) handler {
	newMessage := func() any { return new(emptypb.Empty) }
	info := &serviceinfo.ServiceInfo{
		ServiceName: name, PayloadCodec: serviceinfo.Protobuf, Extra: map[string]any{"PackageName": "example"},
		Methods: map[string]serviceinfo.MethodInfo{"Get": serviceinfo.NewMethodInfo(handle, newMessage, newMessage, false)},
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	s := server.NewServer(server.WithListener(listener), server.WithMetaHandler(transmeta.ServerHTTP2Handler), server.WithSuite(tracing.NewServerSuite()))
	must(s.RegisterService(info, h))
	go s.Run()

	c, err := client.NewClient(info, client.WithDestService(name), client.WithHostPorts(listener.Addr().String()),
		client.WithTransportProtocol(transport.GRPC), client.WithMetaHandler(transmeta.ClientHTTP2Handler), client.WithSuite(tracing.NewClientSuite()))
	must(err)
	return func(ctx context.Context) { must(c.Call(ctx, "Get", new(emptypb.Empty), new(emptypb.Empty))) }
}

func main() {
	klog.SetLevel(klog.LevelFatal)
	otel.SetTracerProvider(sdk.NewTracerProvider())
	otel.SetTextMapPropagator(propagation.TraceContext{})

	parents := make(chan trace.SpanID, 2)
	report := func(ctx context.Context) { parents <- trace.SpanFromContext(ctx).(sdk.ReadOnlySpan).Parent().SpanID() }
	callBack := start("Back", report)
	callFront := start("Front", func(ctx context.Context) {
		report(ctx)
		callBack(ctx)
	})

	const calls = 200
	wrong := 0
	for range calls {
		callFront(context.Background())
		if <-parents == <-parents {
			wrong++
		}
	}
	fmt.Printf("both server spans have the same parent in some calls: %v, in all: %v\n", wrong > 0, wrong == calls)
}
GO
# The dependencies of this Kitex version do not compile with newer versions of Go.
export GOTOOLCHAIN=go1.23.11 GOWORK=off GOFLAGS=-trimpath
cat >go.mod <<'MOD'
module example

go 1.23

require (
	github.com/cloudwego/kitex v0.11.3
	github.com/kitex-contrib/obs-opentelemetry v0.2.6
	go.opentelemetry.io/otel v1.25.0
	go.opentelemetry.io/otel/sdk v1.25.0
)

replace github.com/apache/thrift => github.com/apache/thrift v0.13.0
MOD
go build -mod=mod -o example . 2>build.log || { cat build.log; exit 1; }
output=$(./example)
echo "$output"
[ "$output" = "both server spans have the same parent in some calls: true, in all: false" ]
