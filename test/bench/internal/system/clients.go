package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	_ "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1" // registers the methods of features
	_ "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// errNotOffered means that an interface has no call for a feature.
var errNotOffered = errors.New("the interface does not offer the feature")

// clients calls the features of one server through each interface. It is not safe for concurrent use.
type clients struct {
	server *triflow
	grpc   *grpc.ClientConn
	mcp    *mcp.ClientSession
	// browser is nil if the web pages are not measured.
	browser *browser
	// commandCPU is the total CPU time of the commands that have run.
	commandCPU time.Duration
}

// connect returns the clients of a server, which the caller must close.
func connect(ctx context.Context, server *triflow) (*clients, error) {
	conn, err := grpc.NewClient(strings.TrimPrefix(server.rest, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}

	session, err := mcp.NewClient(&mcp.Implementation{Name: "bench"}, nil).Connect(ctx, &mcp.StreamableClientTransport{Endpoint: server.rest + "/mcp"}, nil)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to MCP: %w", err), conn.Close())
	}

	return &clients{server: server, grpc: conn, mcp: session}, nil
}

func (c *clients) close() error { return errors.Join(c.mcp.Close(), c.grpc.Close()) }

// cpu returns the CPU time of the server and of the commands.
func (c *clients) cpu() (time.Duration, error) {
	used, err := c.server.CPU()
	return used + c.commandCPU, err
}

func (c *clients) callREST(ctx context.Context, f *feature) error {
	target := c.server.rest + f.path

	if len(f.request) > 0 {
		query := url.Values{}
		addParameters(query, "", f.request)
		target += "?" + query.Encode()
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}

	return err
}

// addParameters adds the fields of a request to a query. A nested field has a dotted name.
func addParameters(query url.Values, prefix string, request fields) {
	for name, value := range request {
		if nested, ok := value.(fields); ok {
			addParameters(query, prefix+name+".", nested)
		} else {
			query.Set(prefix+name, fmt.Sprint(value))
		}
	}
}

func (c *clients) callGRPC(ctx context.Context, f *feature) error {
	if f.method == "" {
		return errNotOffered
	}

	method, request, err := f.rpc()
	if err != nil {
		return err
	}

	return c.grpc.Invoke(ctx, fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name()), request, dynamicpb.NewMessage(method.Output()))
}

// rpc returns the method of f and its request.
func (f *feature) rpc() (protoreflect.MethodDescriptor, *dynamicpb.Message, error) {
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(f.method))

	method, ok := found.(protoreflect.MethodDescriptor)
	if !ok {
		return nil, nil, fmt.Errorf("unknown method %s", f.method)
	}

	request := dynamicpb.NewMessage(method.Input())
	if f.request == nil {
		return method, request, nil
	}

	text, err := json.Marshal(f.request)
	if err != nil {
		return nil, nil, err
	}

	return method, request, protojson.Unmarshal(text, request)
}

func (c *clients) callMCP(ctx context.Context, f *feature) error {
	if f.tool == "" {
		return errNotOffered
	}

	result, err := c.mcp.CallTool(ctx, &mcp.CallToolParams{Name: f.tool, Arguments: f.arguments})
	if err == nil && result.IsError {
		text, _ := json.Marshal(result.Content) // the name of the tool is sufficient without it
		return fmt.Errorf("tool %s failed: %s", f.tool, text)
	}

	return err
}

func (c *clients) callWeb(_ context.Context, f *feature) error {
	if f.page.path == "" || c.browser == nil {
		return errNotOffered
	}
	return c.browser.open(c.server.rest+f.page.path, f.page.usable)
}

func (c *clients) callCLI(ctx context.Context, f *feature) error {
	if f.command == nil {
		return errNotOffered
	}

	command := exec.CommandContext(ctx, c.server.binary, f.command...)
	command.Env = append(os.Environ(), "TRIFLOW_SERVER="+c.server.rest)

	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}

	c.commandCPU += command.ProcessState.UserTime() + command.ProcessState.SystemTime()

	return nil
}
