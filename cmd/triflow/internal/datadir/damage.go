package datadir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

const (
	// quarantineDir is the subdirectory of each service that keeps damaged stores.
	quarantineDir = "quarantine"
	// damagePollInterval is how often running stores are checked for a damage marker.
	damagePollInterval = 5 * time.Second
)

// storeKind describes stores that are checked before their service opens them. Stores that skip or
// rebuild a damaged part by themselves, such as the ingestion WAL, are not listed.
type storeKind struct {
	pattern  string // relative to the data directory
	check    func(path string) error
	contents string
	control  bool   // control state is never discarded automatically
	unit     string // path to quarantine, relative to the store, if the store is part of a larger one
	salvage  bool   // after ErrLostWrites, the remaining data is consistent and is kept in use
}

// storeKinds lists each database before its parts, because its lock protects them.
func storeKinds() []storeKind {
	return []storeKind{
		{pattern: "ingestion/*.tenants.json", check: checkFile(json.Valid), contents: "the ingestion ledger by tenant"},
		{pattern: "assembly/traces", check: pebbledb.Check, contents: "stored traces and the span ledger"},
		{pattern: "assembly/spanmetrics", check: pebbledb.Check, contents: "unpublished span metrics"},
		{pattern: "assembly/node", check: checkFile(utf8.Valid), contents: "the name of the replica"},
		{pattern: "logs/tenant-*/current", check: pebbledb.Check, contents: "the log records and templates of a tenant"},
		{pattern: "logs/clickhouse/tenant-*/current", check: pebbledb.Check, contents: "the unpublished log counts of a tenant"},
		{pattern: "anomaly/series/points", check: pebbledb.Check, contents: "all stored metrics", unit: ".."},
		{pattern: "anomaly/series/tsdb/*/wal/checkpoint.*[0-9]", check: metricstore.CheckWAL, contents: "the metric samples of a tenant", unit: "../.."},
		{pattern: "anomaly/series/tsdb/*/wal", check: metricstore.CheckWAL, contents: "recent metric samples of a tenant", salvage: true},
		{pattern: "anomaly/series/tsdb/*/chunks_head", check: metricstore.CheckHeadChunks, contents: "a cache of metric samples"},
		{pattern: "anomaly/series/tsdb/*/0" + strings.Repeat("?", 25), check: metricstore.CheckBlock, contents: "one block of metric samples"},
		{pattern: "anomaly/anomalies/rows", check: pebbledb.Check, contents: "anomalies and baselines", unit: ".."},
		{pattern: "anomaly/anomalies/charts", check: pebbledb.Check, contents: "the charts of anomalies"},
		{pattern: "anomaly/remote", check: pebbledb.Check, contents: "the position and queue of remote write"},
		{pattern: "diagnosis/alerts", check: pebbledb.Check, contents: "received alerts"},
		{pattern: "diagnosis/alert-reports", check: pebbledb.Check, contents: "the reports of received alerts"},
		{pattern: "diagnosis/changes", check: pebbledb.Check, contents: "reported changes"},
		{pattern: "diagnosis/opinions", check: pebbledb.Check, contents: "second opinions"},
		{pattern: "diagnosis/records", check: pebbledb.Check, contents: "incidents and feedback", control: true, salvage: true},
		{pattern: "diagnosis/links", check: pebbledb.Check, contents: "identity links", control: true, salvage: true},
		{pattern: "diagnosis/mutes", check: pebbledb.Check, contents: "mutes", control: true, salvage: true},
		{pattern: "diagnosis/rules", check: pebbledb.Check, contents: "the rules for importance and teams", control: true, salvage: true},
		{pattern: "remediation/plans", check: pebbledb.Check, contents: "plans and the stop switch", control: true, salvage: true},
		{pattern: "remediation/audit", check: pebbledb.Check, contents: "the audit log", control: true, salvage: true},
		{pattern: "remediation/notifications", check: pebbledb.Check, contents: "pending notifications", control: true, salvage: true},
		{pattern: "*/instance-id", check: checkFile(utf8.Valid), contents: "the ID of the instance"},
	}
}

func checkFile(valid func([]byte) bool) func(string) error {
	return func(path string) error {
		text, err := os.ReadFile(path)
		if err == nil && !valid(text) {
			return errors.New("file has invalid contents")
		}
		return err
	}
}

// glob returns the paths in the data directory that match a pattern, relative to it.
func (d *Dir) glob(pattern string) []string {
	names, _ := fs.Glob(os.DirFS(d.path), pattern) // the patterns are valid
	return names
}

// checkStores checks the stores of a service, which must not be open, and quarantines damaged ones.
func (d *Dir) checkStores(service string) error {
	for _, kind := range storeKinds() {
		for _, name := range d.glob(kind.pattern) {
			if !strings.HasPrefix(name, service+"/") {
				continue
			}
			if err := d.checkStore(service, kind, filepath.Join(d.path, name)); err != nil {
				return err
			}
		}
	}

	// A process in a crash loop does not reach the periodic call.
	d.trimQuarantine(d.quarantineLimitBytes())

	return nil
}

func (d *Dir) checkStore(service string, kind storeKind, path string) error {
	damage := kind.check(path)
	if damage == nil {
		return nil
	}
	// A held lock, missing permissions and a full or failing disk say nothing about the data.
	if errno, ok := errors.AsType[syscall.Errno](damage); ok && errno != syscall.ENOENT {
		return fmt.Errorf("check %s: %w", path, damage)
	}

	salvage := kind.salvage && errors.Is(damage, pebbledb.ErrLostWrites)
	if kind.control && !salvage {
		return fmt.Errorf(`%s is damaged: %w; move it away, which discards %s; to restore a backup, `+
			`start with an empty remediation directory too and run "triflow tools restore"`, path, damage, kind.contents)
	}

	path = filepath.Join(path, kind.unit)
	target, err := quarantinePath(filepath.Join(d.path, service), path)
	message := "quarantined a damaged store and replaced it with an empty one"
	if err == nil && salvage {
		message = "copied a damaged store to the quarantine and kept its readable part"
		err = errors.Join(os.RemoveAll(target), os.CopyFS(target, os.DirFS(path))) // replaces the copy of a failed start
	} else if err == nil {
		err = os.Rename(path, target)
	}
	if err != nil {
		return fmt.Errorf("quarantine %s, which is damaged (%w): %w", path, damage, err)
	}
	d.log.Error(message, "triflow.service", service, "path", path, "contents", kind.contents, "quarantine", target, "error", damage)
	return nil
}

// quarantinePath creates the quarantine of a service and returns the place for a store in it. The
// name contains the store's modification time, so that a crash loop does not accumulate copies.
func quarantinePath(serviceDir, path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}

	dir := filepath.Join(serviceDir, quarantineDir)
	name := filepath.Base(path) + info.ModTime().UTC().Format("-20060102T150405.000000000Z")
	return filepath.Join(dir, name), os.MkdirAll(dir, 0o700)
}

// damageMarkers returns the markers of the databases in which damage was found after their check.
func (d *Dir) damageMarkers() (names []string) {
	for _, kind := range storeKinds() {
		names = append(names, d.glob(kind.pattern+"/"+pebbledb.DamageMarker)...)
	}
	return names
}

// CountDamagedStores returns the number of quarantined entries and of open stores in which damage was found.
func (d *Dir) CountDamagedStores() int {
	return len(d.quarantineEntries()) + len(d.damageMarkers())
}

// MonitorDamage limits the quarantine and logs the damage that is found in open stores, until ctx is done.
func (d *Dir) MonitorDamage(ctx context.Context) error {
	for range ctxtime.Ticks(ctx, damagePollInterval) {
		d.ReportDamage()

		if len(d.quarantineEntries()) > 0 {
			d.trimQuarantine(d.quarantineLimitBytes())
		}
	}
	return nil
}

// ReportDamage logs the damage that was found in open stores since the last call. It must not be called while
// MonitorDamage runs.
func (d *Dir) ReportDamage() {
	markers := d.damageMarkers()
	for _, name := range markers {
		if path := filepath.Join(d.path, name); !slices.Contains(d.reported, name) {
			text, _ := os.ReadFile(path) // the path alone is sufficient
			d.log.Error("found damage in an open store; restart Triflow to recover", "path", filepath.Dir(path), "error", string(text))
		}
	}

	d.reported = markers
}

// ObserveDamage registers the metrics of damaged stores and of the quarantine.
func (d *Dir) ObserveDamage(meter metric.Meter) error {
	set := instrument.NewSet(meter, "triflow.storage.")
	damaged := set.Gauge("damaged", "{store}", "Quarantined stores, WAL segments and Raft logs, and open stores in which damage was found.")
	size := set.Gauge("quarantine.size", "By", "Size of the quarantined stores, WAL segments and Raft logs.")
	limit := set.Gauge("quarantine.limit", "By", "Size above which quarantined data is discarded.")
	discarded := set.ObservableCounter("quarantine.discarded", "{entry}", "Entries that were emptied or removed because the quarantine was full.")

	_, err := set.Observe(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(damaged, int64(d.CountDamagedStores()))
		o.ObserveInt64(size, d.quarantineBytes())
		o.ObserveInt64(limit, d.quarantineLimitBytes())
		o.ObserveInt64(discarded, d.quarantineDiscards.Load())
		return nil
	})
	return err
}
