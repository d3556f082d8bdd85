package watcher

import (
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/export"
)

// Config selects the cluster and the destination of the records.
type Config struct {
	Kubeconfig    string       `name:"kubeconfig" type:"path" help:"Kubeconfig file. Defaults to the service account of the pod." placeholder:"FILE"`
	Namespaces    []string     `name:"namespaces" help:"Namespaces to watch. Defaults to all." placeholder:"NAME"`
	Cluster       string       `name:"cluster" help:"Value of the resource attribute k8s.cluster.name. Set it if other telemetry from the cluster has that attribute." placeholder:"NAME"`
	Endpoint      settings.URL `name:"endpoint" default:"http://127.0.0.1:4318" help:"OTLP endpoint of Triflow or a Collector: http[s]://HOST:PORT or grpc[s]://HOST:PORT."`
	TokenFile     string       `name:"token-file" type:"path" help:"File with a bearer token for the endpoint. Reloaded on change." placeholder:"FILE"`
	TLSCAFile     string       `name:"tls-ca-file" type:"path" help:"PEM certificates to trust for the endpoint. Defaults to the system roots." placeholder:"FILE"`
	TLSServerName string       `name:"tls-server-name" help:"Name to expect in the certificate of the endpoint. Defaults to its host." placeholder:"HOST"`
}

// Validate returns an error that lists every invalid namespace. New checks the other fields.
func (c Config) Validate() error {
	var errs []error
	for _, name := range c.Namespaces {
		if len(validation.IsDNS1123Label(name)) > 0 {
			errs = append(errs, fmt.Errorf("watcher.namespaces must have names of namespaces, got %q", name))
		}
	}
	return errors.Join(errs...)
}

func (c Config) endpoint() export.Endpoint {
	e := export.Endpoint{URL: string(c.Endpoint), TLS: export.TLS{CAFile: c.TLSCAFile, ServerName: c.TLSServerName}}
	if c.TokenFile != "" {
		e.Secrets = map[string]export.Secret{"authorization": {File: c.TokenFile, Prefix: "Bearer "}}
	}
	return e
}
