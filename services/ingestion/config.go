package ingestion

import (
	"errors"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/storage/wal"
)

// Config configures the ingestion service.
type Config struct {
	Name                   string   `name:"name" default:"ingestion" help:"Name of this ingestion instance, 1 to 90 bytes. Must be stable across restarts."`
	GRPC                   string   `name:"grpc" default:"127.0.0.1:4317" help:"Listen address for OTLP/gRPC."`
	HTTP                   string   `name:"http" default:"127.0.0.1:4318" help:"Listen address for OTLP/HTTP and Zipkin."`
	MaxBytes               int      `name:"max-bytes" type:"bytes" default:"16MiB" help:"Maximum request size after decompression, 1KiB to 32MiB."`
	InFlightBytes          int64    `name:"in-flight-bytes" type:"bytes" default:"256MiB" help:"Memory limit for all in-flight requests. At least twice max-bytes."`
	WALBytes               int64    `name:"wal-bytes" type:"bytes" default:"4GiB" help:"Maximum WAL size per signal. At least two segments."`
	WALQuarantineWarnBytes int64    `name:"wal-quarantine-warn-bytes" type:"bytes" default:"1GiB" help:"Log an error when the quarantined (corrupt) files of a WAL exceed this size. They are never deleted automatically."`
	Durability             string   `name:"durability" default:"always" enum:"always,interval,none" help:"WAL fsync policy: always (before acknowledging a request), interval (within one second) or none."`
	MaxUnackedBytes        int64    `name:"max-unacked-bytes" type:"bytes" default:"256MiB" help:"Maximum unacknowledged bytes per signal, held in the memory of the consuming service. Must cover the traffic that arrives while a trace awaits its sampling decision, and be at least max-bytes."`
	SegmentBytes           int64    `name:"segment-bytes" type:"bytes" default:"64MiB" help:"WAL segment size. At least max-bytes + 4KiB. Reduced automatically on a small volume."`
	TenantHeader           string   `name:"tenant-header" default:"x-scope-orgid" help:"Header that carries the tenant ID. Requests without it belong to the tenant 'default'."`
	Limits                 string   `name:"limits" help:"Per-tenant limits: a YAML or JSON file, or document:NAME (see 'triflow documents'). Reloaded on change. Unlimited by default."`
	Tenants                int      `name:"tenants" default:"1000" help:"Maximum number of tenants per signal besides 'default', 1 to 100000. Requests of additional tenants are rejected."`
	LoadShedThreshold      float64  `name:"load-shed-threshold" default:"0.8" help:"Utilization of request memory or of a WAL at which load shedding starts, 0.1 to 0.99."`
	Routes                 string   `name:"routes" help:"Pipelines and external OTLP destinations: a YAML file, or document:NAME (see 'triflow documents'). Reloaded on change."`
	AttestationPeers       string   `name:"attestation-peers" help:"YAML file listing the ingestion instances that compare signed receipts. Attestation is disabled without it." type:"path"`
	AttestationKey         string   `name:"attestation-key" help:"Key file for signing receipts, created if missing. Defaults to attestation.key in the service's data directory." type:"path"`
	AttestationBatches     int      `name:"attestation-batches" default:"20000" help:"Number of recent receipts retained per instance, 1000 to 1000000."`
	CORSOrigins            []string `name:"cors-origins" help:"Allowed CORS origins for OTLP/HTTP, such as https://shop.example. Each may contain one * wildcard."`
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	errs := []error{
		settings.CheckRange("ingestion.max-bytes", settings.Bytes(c.MaxBytes), 1024, 32<<20),
		settings.CheckMin("ingestion.in-flight-bytes", settings.Bytes(c.InFlightBytes), 2*settings.Bytes(c.MaxBytes)),
		settings.CheckMin("ingestion.segment-bytes", settings.Bytes(c.SegmentBytes), settings.Bytes(c.MaxBytes)+4096),
		settings.CheckRange("ingestion.tenants", c.Tenants, 1, 100_000),
		settings.CheckRange("ingestion.load-shed-threshold", c.LoadShedThreshold, 0.1, 0.99),
		settings.CheckRange("ingestion.attestation-batches", c.AttestationBatches, 1000, 1_000_000),
		settings.CheckMin("ingestion.max-unacked-bytes", settings.Bytes(c.MaxUnackedBytes), settings.Bytes(c.MaxBytes)),
		settings.CheckMin("ingestion.wal-bytes", settings.Bytes(c.WALBytes), 2*settings.Bytes(c.SegmentBytes)),
		settings.CheckMin("ingestion.wal-quarantine-warn-bytes", settings.Bytes(c.WALQuarantineWarnBytes), 1),
	}
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("ingestion."+format, args...))
		}
	}
	check(len(c.Name) >= 1 && len(c.Name) <= 90, "name must be 1 to 90 bytes long, got %d", len(c.Name))
	check(c.GRPC != "", "grpc must not be empty")
	check(c.HTTP != "", "http must not be empty")
	check(c.TenantHeader != "", "tenant-header must not be empty")
	var durability wal.SyncPolicy
	err := durability.UnmarshalText([]byte(c.Durability))
	check(err == nil, "durability must be always, interval or none, got %q", c.Durability)
	for i, o := range c.CORSOrigins {
		check(strings.Count(o, "*") <= 1 && o != "", "cors-origins[%d] must be an origin with at most one *, got %q", i, o)
	}
	return errors.Join(errs...)
}

// minSegmentBytes returns a WAL segment size, in whole pages, that holds the largest request.
func (c Config) minSegmentBytes() int64 {
	const pageBytes = 4096
	return (int64(c.MaxBytes)/pageBytes + 2) * pageBytes
}

// syncPolicy returns the WAL fsync policy. c must be valid.
func (c Config) syncPolicy() (policy wal.SyncPolicy) {
	_ = policy.UnmarshalText([]byte(c.Durability))
	return policy
}
