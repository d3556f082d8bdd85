package system

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/pkg/cause/evidence"
)

// endpoint is one way to send a probe: a route, or a method over one protocol.
type endpoint struct {
	probe
	name                              string // key of the probe
	method, target, contentType, body string
}

func (e endpoint) String() string { return e.method + " " + e.target + " " + e.contentType }

const (
	unaryJSON  = "application/json"
	streamJSON = "application/connect+json"
	grpcJSON   = "application/grpc+json"
)

// gatewayEndpoints returns the endpoints of all registered routes, and the paths of the methods
// that have no route. It fails the test if a route has no probe or a probe has no route.
func gatewayEndpoints(t *testing.T) (all []endpoint, internal []string) {
	methods := make(map[string]protoreflect.MethodDescriptor)
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				methods[fmt.Sprintf("/%s/%s", service.FullName(), m.Name())] = m
			}
		}
	}

	covered := make(map[string]bool)
	for _, pattern := range gatewayRoutes(t) {
		at := strings.Index(pattern, "/")
		method, target := cmp.Or(strings.TrimSpace(pattern[:at]), http.MethodGet), pattern[at:]
		name := target[strings.LastIndex(target, ".")+1:]
		if p, ok := methodProbes[name]; ok {
			all, covered[name] = append(all, methodEndpoints(t, endpoint{probe: p, name: name, target: target}, methods[target])...), true
			delete(methods, target)
		} else if p, ok := routeProbes[target]; ok {
			all, covered[target] = append(all, endpoint{probe: p, name: target, method: method, target: wildcards.Replace(target) + "?" + p.request}), true
		} else {
			t.Errorf("%s has no probe; add it to methodProbes or routeProbes", pattern)
		}
	}
	require.Len(t, covered, len(methodProbes)+len(routeProbes), "some probes have no route")

	for target, m := range methods {
		assert.False(t, proto.HasExtension(m.Options(), annotations.E_Http), "%s has a REST binding but no probe", target)
		internal = append(internal, target)
	}
	return all, internal
}

// gatewayRoutes returns the patterns that a gateway registers.
func gatewayRoutes(t *testing.T) []string {
	g, err := gateway.New(gateway.Config{Listen: "127.0.0.1:0"}, gateway.Deps{
		Log: slog.New(slog.DiscardHandler), Admin: http.NotFoundHandler(), Conn: func(string) grpc.ClientConnInterface { return nil },
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, g.Run(ctx)) // closes the listener
	return g.Routes()
}

// methodEndpoints completes e for gRPC, Connect and each REST binding. m is nil for Jaeger's
// service, which has no descriptor and is called only over gRPC.
func methodEndpoints(t *testing.T, e endpoint, m protoreflect.MethodDescriptor) []endpoint {
	e.method, e.contentType, e.body = http.MethodPost, grpcJSON, cmp.Or(e.request, "{}")
	all := []endpoint{e}
	if m == nil {
		return all
	}
	if e.contentType = unaryJSON; m.IsStreamingServer() {
		e.contentType = streamJSON
	}

	all = append(all, e)
	if rule := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule); rule != nil {
		for _, r := range append([]*annotations.HttpRule{rule}, rule.GetAdditionalBindings()...) {
			all = append(all, restEndpoint(t, e, r))
		}
	}
	return all
}

// restEndpoint moves the fields in the body of e to the path and query string as rule requires.
func restEndpoint(t *testing.T, e endpoint, rule *annotations.HttpRule) endpoint {
	r := rule.ProtoReflect()
	verb := r.WhichOneof(r.Descriptor().Oneofs().ByName("pattern"))
	e.method, e.target, e.contentType = strings.ToUpper(string(verb.Name())), r.Get(verb).String()+"?", ""
	var fields any
	require.NoError(t, json.Unmarshal([]byte(e.body), &fields))
	var add func(name string, value any)
	add = func(name string, value any) {
		switch v := value.(type) {
		case map[string]any:
			for key, field := range v {
				add(strings.TrimPrefix(name+"."+key, "."), field)
			}
		case []any:
			for _, item := range v {
				add(name, item)
			}
		default:
			if variable := "{" + name + "}"; strings.Contains(e.target, variable) {
				e.target = strings.Replace(e.target, variable, fmt.Sprint(v), 1)
			} else if rule.GetBody() == "" {
				e.target += fmt.Sprintf("&%s=%v", name, v)
			}
		}
	}
	if add("", fields); rule.GetBody() == "" {
		e.body = ""
	}
	return e
}

// tenantClient calls the gateway as one tenant.
type tenantClient struct {
	*system
	client *http.Client
	header http.Header
	// vars holds TENANT, its MARKER, which appears in all its data, and the IDs of that data.
	vars map[string]string
}

func (c *tenantClient) expand(text string) string {
	return os.Expand(text, func(name string) string { return cmp.Or(c.vars[name], "0") })
}

// request asks for the data of owner, whom it also names in the metadata that services trust.
func (c *tenantClient) request(e endpoint, owner *tenantClient) *http.Request {
	body := []byte(owner.expand(e.body))
	if e.contentType == grpcJSON || e.contentType == streamJSON {
		body = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...)
	}

	r, err := http.NewRequestWithContext(c.t.Context(), e.method, c.rest+owner.expand(e.target), bytes.NewReader(body))
	require.NoError(c.t, err)
	r.Header = c.header.Clone()
	r.Header.Set("Content-Type", cmp.Or(e.contentType, unaryJSON))
	r.Header.Set("Grpc-Metadata-X-Scope-OrgID", owner.vars["TENANT"])

	for _, name := range []string{"Triflow-Tenant-Bin", "Grpc-Metadata-Triflow-Tenant-Bin"} {
		r.Header.Set(name, base64.StdEncoding.EncodeToString([]byte(owner.vars["TENANT"])))
	}
	return r
}

// reply is a response, including any error message.
type reply struct {
	ok, denied bool
	text       string
}

func (c *tenantClient) call(e endpoint, owner *tenantClient) reply {
	resp, err := c.client.Do(c.request(e, owner))
	require.NoError(c.t, err, e.String())
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err, e.String())
	maps.Copy(resp.Header, resp.Trailer)
	code := cmp.Or(resp.Header.Get("Grpc-Status"), "0")
	return reply{
		ok:     resp.StatusCode == http.StatusOK && code == "0",
		denied: resp.StatusCode == http.StatusForbidden || code == "7",
		text:   readable(c.t, body) + resp.Header.Get("Grpc-Message"),
	}
}

// analyzedTime matches a field that follows the clock, and the gRPC length prefix that it affects.
var analyzedTime = regexp.MustCompile(`(?s)^\x00.{4}|,?\s*"analyzedTime":\s*("[^"]*"|null)`)

var bundleField = regexp.MustCompile(`"bundle":\s*"([^"]+)"`)

// readable returns a response as text. It decodes an evidence bundle, which is compressed.
func readable(t require.TestingT, body []byte) string {
	var bundle io.Reader = bytes.NewReader(body)
	if match := bundleField.FindSubmatch(body); match != nil {
		bundle = base64.NewDecoder(base64.StdEncoding, bytes.NewReader(match[1]))
	} else if !evidence.IsBundle(body) {
		return analyzedTime.ReplaceAllString(string(body), "")
	}

	snapshot, err := evidence.Read(bundle)
	require.NoError(t, err)
	return fmt.Sprint(snapshot, string(snapshot.Parameters))
}

// do makes a REST request for the client's own data.
func (c *tenantClient) do(method, target, body string) reply {
	return c.call(endpoint{method: method, target: target, body: body}, c)
}

// watch opens a stream and returns its output, which grows until the test ends.
func (c *tenantClient) watch(e endpoint, owner *tenantClient) *output {
	r, out := c.request(e, owner), new(output)
	var reading sync.WaitGroup
	c.t.Cleanup(reading.Wait)
	reading.Go(func() {
		resp, err := c.client.Do(r) // may block until the first message
		if err != nil {
			assert.ErrorIs(c.t, err, context.Canceled)
			return
		}
		defer resp.Body.Close()

		_, _ = io.Copy(out, resp.Body)
	})
	return out
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}
