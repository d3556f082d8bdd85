package naming

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rpc"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

const (
	maxTextBytes   = 1024
	maxSuggestions = 8
)

// Server implements NameService.
type Server struct {
	gatewayv1.UnimplementedNameServiceServer
	Directories *Directories
}

// ResolveName returns the meaning of a text, and suggestions.
func (s Server) ResolveName(ctx context.Context, in *gatewayv1.ResolveNameRequest) (*gatewayv1.ResolveNameResponse, error) {
	text := strings.TrimSpace(in.GetText())
	if len(text) > maxTextBytes {
		return nil, rpc.InvalidArgument("text", fmt.Sprintf("must be at most %d bytes, got %d", maxTextBytes, len(text)))
	}

	directory, err := s.Directories.current(ctx)
	if err != nil {
		return nil, rpc.Unavailable(time.Second, err.Error())
	}

	all := directory.Suggest(text)
	listed := all[:min(len(all), maxSuggestions)]

	out := &gatewayv1.ResolveNameResponse{Resolved: directory.Resolve(text), OmittedSuggestions: int32(len(all) - len(listed))}
	for _, s := range listed {
		out.Suggestions = append(out.Suggestions, &gatewayv1.NameSuggestion{Id: s.ID, Label: s.Label, Alias: s.Alias})
	}

	return out, nil
}
