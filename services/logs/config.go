package logs

import (
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
)

// Config configures log retention, template mining and search.
type Config struct {
	Retention    time.Duration `name:"retention" default:"3d" help:"Retention period, measured from when a record was received (1m to 3650d)."`
	MaxBytes     int64         `name:"max-bytes" type:"bytes" default:"4GiB" help:"Maximum size of stored records, excluding the index (at least 1MiB). The oldest records of the largest tenant are deleted first. Ignored with --clickhouse."`
	MaxTemplates int           `name:"max-templates" default:"1000" help:"Maximum templates per service (1 to 100000). Further lines are counted under \"other\"."`
	MaxServices  int           `name:"max-services" default:"500" help:"Maximum services mined separately per tenant (1 to 100000). Further services share one set of templates."`
	MaxTokens    int           `name:"max-tokens" default:"128" help:"Maximum tokens per line used for template mining (4 to 1024)."`
	QueueSize    int           `name:"queue-size" default:"64" help:"Write queue capacity in batches (1 to 4096). A full queue applies backpressure to ingestion."`
	ScanLimit    int           `name:"scan-limit" default:"1000000" help:"Approximate maximum of records scanned per search page (1000 to 10000000). The next page resumes the scan."`
}

// Validate returns an error that lists every out-of-range field.
func (c Config) Validate() error {
	return errors.Join(
		settings.CheckRange("logs.retention", c.Retention, time.Minute, 3650*24*time.Hour),
		settings.CheckRange("logs.max-bytes", settings.Bytes(c.MaxBytes), 1<<20, 1<<60),
		settings.CheckRange("logs.max-templates", c.MaxTemplates, 1, 100_000),
		settings.CheckRange("logs.max-services", c.MaxServices, 1, 100_000),
		settings.CheckRange("logs.max-tokens", c.MaxTokens, 4, 1024),
		settings.CheckRange("logs.queue-size", c.QueueSize, 1, 4096),
		settings.CheckRange("logs.scan-limit", c.ScanLimit, 1000, 10_000_000),
	)
}
