package incidentcmd

import (
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	"github.com/triflow/triflow/proto/gen/triflow/gateway/v1/gatewayv1connect"
)

// authorFlag belongs to the commands that record who has made a change.
type authorFlag struct {
	Author string `env:"USER" help:"Name to record if authentication is disabled."`
}

// unknownFlag belongs to the commands that store a name.
type unknownFlag struct {
	AllowUnknown bool `env:"-" help:"Accept a name that no telemetry has, even if it looks misspelled."`
}

// warnUnknownService warns if no retained telemetry has a name. It does not reject the name, because its entity may
// send telemetry later.
func warnUnknownService(ctx context.Context, stderr io.Writer, f cli.ClientFlags, service string) {
	if service == "" {
		return
	}

	client := gatewayv1connect.NewNameServiceClient(f.Client(), f.Server)

	resp, err := client.ResolveName(ctx, connect.NewRequest(&gatewayv1.ResolveNameRequest{Text: service}))
	if err != nil || resp.Msg.GetResolved() != "" {
		return
	}

	advice := "list the services with `triflow services`"
	if closest := resp.Msg.GetSuggestions(); len(closest) > 0 {
		advice = fmt.Sprintf("did you mean %q?", closest[0].GetLabel())
	}

	cli.Warn(stderr, fmt.Sprintf("service %q is unknown; %s", service, advice))
}

// warnUnmatchedMute warns if no retained telemetry matches the scope of a stored mute.
func warnUnmatchedMute(ctx context.Context, stderr io.Writer, f cli.ClientFlags, m *diagnosisv1.Mute) {
	if m.GetNamespace() == "" && m.GetEnvironment() == "" {
		warnUnknownService(ctx, stderr, f, m.GetService())
		return
	}

	client := gatewayv1connect.NewNameServiceClient(f.Client(), f.Server)
	scope := &gatewayv1.ResolveNameRequest{Text: m.GetService(), Namespace: m.GetNamespace(), Environment: m.GetEnvironment()}

	if resp, err := client.ResolveName(ctx, connect.NewRequest(scope)); err == nil && resp.Msg.GetMatchesNothing() {
		cli.Warn(stderr, "no telemetry matches this mute, so nothing is muted now; list the services with `triflow services`")
	}
}
