// Package peers reads the data that diagnosis needs from other services.
package peers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

const (
	requestTimeout = 10 * time.Second
	pageSize       = 1000
	// GraphWindow is the length of time that a service graph summarizes.
	GraphWindow = 2 * time.Minute
)

// AnomalyClient is the part of AnomalyService that diagnosis uses.
type AnomalyClient interface {
	ListAnomalies(ctx context.Context, in *anomalyv1.ListAnomaliesRequest, opts ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error)
	ListWatermarks(ctx context.Context, in *anomalyv1.ListWatermarksRequest, opts ...grpc.CallOption) (*anomalyv1.ListWatermarksResponse, error)
	ListCoverage(ctx context.Context, in *anomalyv1.ListCoverageRequest, opts ...grpc.CallOption) (*anomalyv1.ListCoverageResponse, error)
	QuerySeries(ctx context.Context, in *anomalyv1.QuerySeriesRequest, opts ...grpc.CallOption) (*anomalyv1.QuerySeriesResponse, error)
}

// AssemblyClient is the part of AssemblyService that diagnosis uses.
type AssemblyClient interface {
	GetGraph(ctx context.Context, in *assemblyv1.GetGraphRequest, opts ...grpc.CallOption) (*assemblyv1.GetGraphResponse, error)
	SearchTraces(ctx context.Context, in *assemblyv1.SearchTracesRequest, opts ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error)
}

// LogsClient is the part of LogsService that diagnosis uses.
type LogsClient interface {
	ListTemplates(ctx context.Context, in *logsv1.ListTemplatesRequest, opts ...grpc.CallOption) (*logsv1.ListTemplatesResponse, error)
}

// Client adds timeouts and pagination to the generated clients. Its methods are scoped to the tenant
// of their context. It is safe for concurrent use.
type Client struct {
	anomaly  AnomalyClient
	assembly AssemblyClient
	logs     LogsClient
}

// NewClient returns a Client.
func NewClient(anomaly AnomalyClient, assembly AssemblyClient, logs LogsClient) *Client {
	return &Client{anomaly, assembly, logs}
}

func call[In, Out any](ctx context.Context, operation string, method func(context.Context, In, ...grpc.CallOption) (Out, error), in In) (Out, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := method(ctx, in)
	if err != nil {
		return out, fmt.Errorf("%s: %w", operation, err)
	}
	return out, nil
}

// Watermarks returns the watermarks of all tenants.
func (c *Client) Watermarks(ctx context.Context) ([]*anomalyv1.Watermark, error) {
	out, err := call(ctx, "list watermarks", c.anomaly.ListWatermarks, &anomalyv1.ListWatermarksRequest{})
	return out.GetWatermarks(), err
}

// Coverage returns the state of anomaly detection for each service.
func (c *Client) Coverage(ctx context.Context) ([]*anomalyv1.Coverage, error) {
	out, err := call(ctx, "list coverage", c.anomaly.ListCoverage, &anomalyv1.ListCoverageRequest{})
	return out.GetServices(), err
}

// Anomalies returns the anomalies that had not ended before from, or all if from is zero. The
// anomaly service limits how many it stores per tenant. Those for which cause.Ignored is true are omitted.
func (c *Client) Anomalies(ctx context.Context, from time.Time) (all []*anomalyv1.Anomaly, err error) {
	in := &anomalyv1.ListAnomaliesRequest{OmitLogTemplates: true, PageSize: pageSize}
	if !from.IsZero() {
		in.StartTime = timestamppb.New(from)
	}
	for {
		page, err := call(ctx, "list anomalies", c.anomaly.ListAnomalies, in)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(page.GetAnomalies(), cause.Ignored)...)
		if in.PageToken = page.GetNextPageToken(); in.PageToken == "" {
			return all, nil
		}
	}
}

// ActiveAnomalies returns the 1000 latest anomalies that have not ended.
func (c *Client) ActiveAnomalies(ctx context.Context) ([]*anomalyv1.Anomaly, error) {
	out, err := call(ctx, "list anomalies", c.anomaly.ListAnomalies, &anomalyv1.ListAnomaliesRequest{OmitLogTemplates: true, Active: true, PageSize: pageSize})
	return slices.DeleteFunc(out.GetAnomalies(), cause.Ignored), err
}

// Series returns the points in [from, until) of the series with the given name.
func (c *Client) Series(ctx context.Context, name string, from, until time.Time) ([]*anomalyv1.SeriesPoints, error) {
	out, err := call(ctx, "query series "+name, c.anomaly.QuerySeries, &anomalyv1.QuerySeriesRequest{
		Name: name, StartTime: timestamppb.New(from), EndTime: timestamppb.New(until),
	})
	return out.GetSeries(), err
}

// Services returns the current nodes of the service graph.
func (c *Client) Services(ctx context.Context) ([]*assemblyv1.Service, error) {
	out, err := call(ctx, "get graph", c.assembly.GetGraph, &assemblyv1.GetGraphRequest{Window: durationpb.New(GraphWindow)})
	return out.GetServices(), err
}

// Graph returns the service graph of (from, until], with nodes named by service ID.
func (c *Client) Graph(ctx context.Context, from, until time.Time) (*cause.Graph, error) {
	out, err := call(ctx, "get graph", c.assembly.GetGraph, &assemblyv1.GetGraphRequest{StartTime: timestamppb.New(from), EndTime: timestamppb.New(until)})
	if err != nil {
		return nil, err
	}
	var nodes []cause.Node
	for _, n := range out.GetServices() {
		virtual := n.GetKind() != assemblyv1.NodeKind_NODE_KIND_SERVICE
		nodes = append(nodes, cause.Node{Name: n.GetId(), Virtual: virtual, Requests: float64(n.GetRed().GetRequests())})
	}
	var edges []cause.Edge
	for _, e := range out.GetEdges() {
		edges = append(edges, cause.Edge{
			Client: e.GetClientId(), Server: e.GetServerId(), Asynchronous: e.GetAsynchronous(), Calls: float64(e.GetRed().GetRequests()),
		})
	}
	return cause.NewGraph(nodes, edges), nil
}

// Traces returns the first page of a search.
func (c *Client) Traces(ctx context.Context, in *assemblyv1.SearchTracesRequest) ([]*assemblyv1.TraceSummary, error) {
	out, err := call(ctx, "search traces", c.assembly.SearchTraces, in)
	return out.GetTraces(), err
}

// Templates returns the 1000 most frequent log templates of a service.
func (c *Client) Templates(ctx context.Context, serviceID string) ([]*logsv1.LogTemplate, error) {
	out, err := call(ctx, "list log templates", c.logs.ListTemplates, &logsv1.ListTemplatesRequest{Service: entity.ExactFilter(serviceID), PageSize: pageSize})
	return out.GetTemplates(), err
}
