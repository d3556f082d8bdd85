package discovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/consul/api"
)

// healthTTL is how long a report of health lasts. One slow report must not move partitions.
const healthTTL = 5 * time.Second

// Registration describes a service instance.
type Registration struct {
	ID      string // instance ID, stable across restarts
	Name    string // service name
	Address string // advertised host, without a port
	Port    int    // 1 to 65535
	Meta    map[string]string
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

func checkID(instanceID string) string { return instanceID + ":ready" }

// ReportHealth makes a registered instance discoverable for healthTTL if readyErr is nil, and otherwise
// marks it as critical. Instances report their own health because Consul has no credentials for their
// ports. It returns an error if the agent does not know the instance.
func ReportHealth(ctx context.Context, client *api.Client, id string, readyErr error) error {
	status, output := api.HealthPassing, ""
	if readyErr != nil {
		status, output = api.HealthCritical, readyErr.Error()
	}

	if err := client.Agent().UpdateTTLOpts(checkID(id), output, status, new(api.QueryOptions).WithContext(ctx)); err != nil {
		return fmt.Errorf("report the health of %s: %w", id, err)
	}

	return nil
}

// Register adds or replaces an instance in Consul. It becomes discoverable through ReportHealth. Call
// deregister before the instance stops serving.
func Register(ctx context.Context, client *api.Client, r Registration) (deregister func(context.Context) error, err error) {
	if err := r.validate(); err != nil {
		return nil, fmt.Errorf("register %s: %w", r.ID, err)
	}

	err = client.Agent().ServiceRegisterOpts(&api.AgentServiceRegistration{
		ID: r.ID, Name: r.Name, Address: r.Address, Port: r.Port, Meta: r.Meta,
		Check: &api.AgentServiceCheck{
			CheckID:                        checkID(r.ID),
			Name:                           "Readiness",
			TTL:                            healthTTL.String(),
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
