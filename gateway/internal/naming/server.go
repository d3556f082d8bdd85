package naming

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity/names"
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

	switch in.GetKind() {
	case gatewayv1.NameKind_NAME_KIND_UNSPECIFIED:
		out := resolve(directory, text)
		out.MatchesNothing = !directory.HasScope(names.Scope{Service: text, Namespace: in.GetNamespace(), Environment: in.GetEnvironment()})

		return out, nil
	case gatewayv1.NameKind_NAME_KIND_NAMESPACE:
		return resolvePlain(directory.Namespaces(), text), nil
	case gatewayv1.NameKind_NAME_KIND_ENVIRONMENT:
		return resolvePlain(directory.Environments(), text), nil
	}

	return nil, rpc.InvalidArgument("kind", "must be unset, NAME_KIND_NAMESPACE or NAME_KIND_ENVIRONMENT")
}

// resolvePlain is like resolve for namespaces and environments, whose names are not escaped as service IDs are.
func resolvePlain(directory *names.Directory, text string) *gatewayv1.ResolveNameResponse {
	out := resolve(directory, text)
	out.Resolved = knownName(directory, text)

	for _, s := range out.GetSuggestions() {
		s.Id = s.GetLabel()
	}

	return out
}

func resolve(directory *names.Directory, text string) *gatewayv1.ResolveNameResponse {
	all := directory.Suggest(text)
	listed := all[:min(len(all), maxSuggestions)]

	out := &gatewayv1.ResolveNameResponse{Resolved: directory.Resolve(text), OmittedSuggestions: int32(len(all) - len(listed))}
	for _, s := range listed {
		out.Suggestions = append(out.Suggestions, &gatewayv1.NameSuggestion{Id: s.ID, Label: s.Label, Alias: s.Alias})
	}

	return out
}
