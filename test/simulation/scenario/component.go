package scenario

import (
	"fmt"
	"hash/fnv"
	"strings"

	"github.com/triflow/triflow/test/simulation/dialect"
)

// Kind is the type of a component.
type Kind string

// The kinds.
const (
	Service     Kind = "service"
	Proxy       Kind = "proxy"
	Database    Kind = "database"
	Cache       Kind = "cache"
	Queue       Kind = "queue"
	ObjectStore Kind = "object store"
	ThirdParty  Kind = "third party"
	Cron        Kind = "cron"

	Host      Kind = "host"
	Resolver  Kind = "resolver"
	Collector Kind = "collector"
	Cluster   Kind = "cluster"
)

// Every system has these components, and Hosts hosts.
const (
	ResolverName  = "dns"
	CollectorName = "collector"
	ClusterName   = "cluster"
	Hosts         = 3
)

// HostName returns the name of a host, whose index counts from 0.
func HostName(index int) string { return fmt.Sprint("node-", index+1) }

func infrastructure() []string {
	names := []string{ResolverName, CollectorName, ClusterName}
	for i := range Hosts {
		names = append(names, HostName(i))
	}
	return names
}

// ProductOf returns the name of a component up to its first hyphen, so that postgres-orders is a postgres.
func ProductOf(component string) string {
	product, _, _ := strings.Cut(component, "-")
	return product
}

// KindOf returns the kind that the name of a component implies. A third party has a domain name.
func KindOf(component string) Kind {
	if strings.Contains(component, ".") {
		return ThirdParty
	}

	product := ProductOf(component)
	if _, ok := dialect.FindQueue(product); ok {
		return Queue
	}

	switch product {
	case "traefik", "caddy", "envoy":
		return Proxy
	case "postgres", "mysql", "mongo":
		return Database
	case "redis":
		return Cache
	case "s3":
		return ObjectStore
	case "cron":
		return Cron
	case "node":
		return Host
	case ResolverName:
		return Resolver
	case CollectorName:
		return Collector
	case ClusterName:
		return Cluster
	}
	return Service
}

// SystemOf returns the value of db.system.name or messaging.system for a component.
func SystemOf(component string) string {
	switch product := ProductOf(component); product {
	case "postgres":
		return "postgresql"
	case "mongo":
		return "mongodb"
	default:
		return product
	}
}

// IPOf returns the address of an instance of a component, whose index counts from 0.
func IPOf(component string, index int) string {
	h := Hash(component)
	return fmt.Sprintf("10.%d.%d.%d", h%251, h/251%251, index+10)
}

// Hash returns a number that depends only on a name. Removing one part of a scenario then leaves the others as they are.
func Hash(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name))
	return h.Sum64()
}

// HostOf returns the index of the host of an instance of a component.
func HostOf(component string, index int) int { return (int(Hash(component)%Hosts) + index) % Hosts }
