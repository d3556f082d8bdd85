package naming

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/entity/names"
	"github.com/triflow/triflow/pkg/rpc"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// resolveMute resolves the scope of a mute, and rejects a scope that is likely to be a mistake.
func (c Conn) resolveMute(ctx context.Context, in *diagnosisv1.CreateMuteRequest) error {
	var violations rpc.Violations

	d := c.directory(ctx)
	namespaces, environments := d.Namespaces(), d.Environments()

	if !in.GetAllowUnknown() {
		checkSpelling(&violations, d, "service", in.GetService())
		checkSpelling(&violations, namespaces, "namespace", in.GetNamespace())
		checkSpelling(&violations, environments, "environment", in.GetEnvironment())
	}

	if err := violations.Err(); err != nil {
		return err
	}

	in.Service = causeOf(d, in.GetService())
	in.Namespace = plainName(namespaces, in.GetNamespace())
	in.Environment = plainName(environments, in.GetEnvironment())

	// No later telemetry can match such a scope, so it cannot be confirmed.
	service := entity.ParseService(in.GetService())
	if service.Environment != "" && in.GetEnvironment() != "" && service.Environment != in.GetEnvironment() {
		return rpc.InvalidArgument("environment", fmt.Sprintf("must be empty or %q for the service %q", service.Environment, service.Label()))
	}

	// An unknown name may send telemetry later, but known names that never occur together are a mistake.
	known := names.Scope{
		Service: d.Resolve(in.GetService()), Namespace: knownName(namespaces, in.GetNamespace()), Environment: knownName(environments, in.GetEnvironment()),
	}
	if !in.GetAllowUnknown() && known != (names.Scope{}) && !d.HasScope(known) {
		field := "environment"
		if !d.HasScope(names.Scope{Service: known.Service, Namespace: known.Namespace}) {
			field = "namespace"
		}

		return rpc.InvalidArgument(field, "does not occur together with the other names of the mute in any telemetry"+allowUnknownHint)
	}

	return nil
}

// knownName returns the namespace or environment that a text means, or "".
func knownName(d *names.Directory, text string) string {
	return entity.ServiceName(d.Resolve(strings.TrimSpace(text)))
}

// plainName is like knownName, but returns an unknown text as it is.
func plainName(d *names.Directory, text string) string {
	return cmp.Or(knownName(d, text), strings.TrimSpace(text))
}
