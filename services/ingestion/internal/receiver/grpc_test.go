package receiver

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	rpcstatus "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func TestConcurrentDecompressionStaysWithinMemoryLimit(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	bomb := make([]byte, 16*r.cfg.MaxBytes)
	peak := make(chan int64)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		var highest int64
		for ctx.Err() == nil {
			highest = max(highest, r.deps.Admission.InFlightBytes())
		}
		peak <- highest
	}()
	var wg sync.WaitGroup
	for range 32 {
		wg.Go(func() {
			var out []byte
			err := r.Conn.Invoke(ctx, ingesttest.TraceExport, bomb, &out, grpc.UseCompressor(gzip.Name), grpc.ForceCodecV2(ingesttest.RawCodec{}))

			switch code := status.Code(err); code {
			case codes.ResourceExhausted, codes.Unavailable:
			default:
				t.Errorf("got %s, want ResourceExhausted or Unavailable", code)
			}
		})
	}
	wg.Wait()
	cancel()
	require.LessOrEqual(t, <-peak, inFlightBytes)
	require.Zero(t, r.deps.Admission.InFlightBytes())
	r.RequireServing(t)
}

func TestPanicFailsOnlyItsRequest(t *testing.T) {
	r := start(t, smallConfig(), ingesttest.NewSink(), func(d *Deps) {
		d.Admission = newController(t, inFlightBytes, func() float64 { panic("injected") })
	})
	resp, body := r.Do(t, http.MethodPost, "/v1/traces", typeProtobuf, "", nil)
	require.Equal(t, http.StatusInternalServerError, resp.StatusCode)
	var st rpcstatus.Status
	require.NoError(t, proto.Unmarshal([]byte(body), &st))
	require.EqualValues(t, codes.Internal, st.GetCode())
	require.Contains(t, st.GetMessage(), "internal error")

	_, err := r.Export(t, []byte{})
	require.Equal(t, codes.Internal, status.Code(err))
	require.EqualExportedValues(t, []*ingestionv1.RejectedCount{{Reason: "internal", Items: 2}}, r.rejected(otlp.SignalTraces))
}

func TestHealthAndReflection(t *testing.T) {
	r := start(t, smallConfig(), ingesttest.NewSink())
	for _, method := range ingesttest.ExportMethods {
		service := strings.Split(method, "/")[1]
		checked, err := healthv1.NewHealthClient(r.Conn).Check(t.Context(), &healthv1.HealthCheckRequest{Service: service})
		require.NoError(t, err)
		require.Equal(t, healthv1.HealthCheckResponse_SERVING, checked.GetStatus())

		stream, err := reflectionv1.NewServerReflectionClient(r.Conn).ServerReflectionInfo(t.Context())
		require.NoError(t, err)
		require.NoError(t, stream.Send(&reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}}))
		resp, err := stream.Recv()
		require.NoError(t, err)
		require.Contains(t, resp.GetListServicesResponse().String(), service)

		require.NoError(t, stream.Send(&reflectionv1.ServerReflectionRequest{
			MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: service},
		}))
		resp, err = stream.Recv()
		require.NoError(t, err)
		var set descriptorpb.FileDescriptorSet
		for _, encoded := range resp.GetFileDescriptorResponse().GetFileDescriptorProto() {
			file := &descriptorpb.FileDescriptorProto{}
			require.NoError(t, proto.Unmarshal(encoded, file))
			set.File = append(set.File, file)
		}

		files, err := protodesc.NewFiles(&set)
		require.NoError(t, err, "all imports resolve")
		_, err = files.FindDescriptorByName(protoreflect.FullName(service + ".Export"))
		require.NoError(t, err)
	}

	for _, encoding := range encodings {
		code, text := ingesttest.NewRawClient(t, r.Client).Send(t, healthv1.Health_Check_FullMethodName, encoding, ingesttest.Frame(1, ingesttest.Compress(t, encoding, []byte{0x0a, 0})))
		require.Equal(t, codes.OK, code, text)
	}
}
