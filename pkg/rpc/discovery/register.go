package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/hashicorp/consul/api"
)

// Registration describes a service instance that serves gRPC health checks at Address and Port.
type Registration struct {
	ID      string // instance ID, stable across restarts
	Name    string // service name
	Address string // advertised host, without a port
	Port    int    // 1 to 65535
	Meta    map[string]string
	// TLS makes health checks use TLS. With mutual TLS, the agent also needs a client certificate
	// and enable_agent_tls_for_checks.
	TLS bool
}

func (r Registration) validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(r.ID != "", "ID is required")
	check(r.Name != "", "name is required")
	check(r.Address != "", "address is required")
	check(r.Port >= 1 && r.Port <= 65535, "port must be between 1 and 65535, got %d", r.Port)
	return errors.Join(errs...)
}

// IsUnregistered reports whether the agent responds that it does not know an instance.
func IsUnregistered(ctx context.Context, client *api.Client, id string) bool {
	_, _, err := client.Agent().Service(id, (&api.QueryOptions{}).WithContext(ctx))
	var response api.StatusError
	return errors.As(err, &response) && response.Code == http.StatusNotFound
}

// Register adds or replaces an instance in Consul. It becomes discoverable after its first
// successful health check. Call deregister before the instance stops serving.
func Register(ctx context.Context, client *api.Client, r Registration) (deregister func(context.Context) error, err error) {
	if err := r.validate(); err != nil {
		return nil, fmt.Errorf("register %s: %w", r.ID, err)
	}

	err = client.Agent().ServiceRegisterOpts(&api.AgentServiceRegistration{
		ID: r.ID, Name: r.Name, Address: r.Address, Port: r.Port, Meta: r.Meta,
		Check: &api.AgentServiceCheck{
			Name:                           "gRPC health",
			GRPC:                           net.JoinHostPort(r.Address, strconv.Itoa(r.Port)),
			GRPCUseTLS:                     r.TLS,
			TLSSkipVerify:                  r.TLS, // certificates do not list the dynamic instance addresses
			Interval:                       "2s",
			Timeout:                        "1s",
			FailuresBeforeCritical:         2,    // one slow response must not move partitions
			DeregisterCriticalServiceAfter: "1m", // Consul's minimum
		},
	}, api.ServiceRegisterOpts{ReplaceExistingChecks: true}.WithContext(ctx))
	if err != nil {
		return nil, fmt.Errorf("register %s: %w", r.ID, err)
	}
	return func(ctx context.Context) error {
		if err := client.Agent().ServiceDeregisterOpts(r.ID, (&api.QueryOptions{}).WithContext(ctx)); err != nil {
			return fmt.Errorf("deregister %s: %w", r.ID, err)
		}
		return nil
	}, nil
}
