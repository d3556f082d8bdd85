package harness

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Usage is cumulative resource usage.
type Usage struct {
	CPU       time.Duration // measured process
	ClientCPU time.Duration // CPU time of the load generator and sink
	Heap      Heap          // measured process
}

// Usage returns the current counters. It reads CPU time first to exclude the cost of the scrape.
func (i *Ingestion) Usage(ctx context.Context) (c Usage, err error) {
	if c.CPU, err = i.CPU(); err != nil {
		return Usage{}, err
	}
	var own syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &own); err != nil {
		return Usage{}, fmt.Errorf("read own cpu time: %w", err)
	}

	c.ClientCPU = time.Duration(own.Utime.Nano() + own.Stime.Nano())
	c.Heap, err = scrapeHeap(ctx, i.admin)
	return c, err
}

// Since returns the usage accumulated after an earlier reading.
func (u Usage) Since(before Usage) Usage {
	return Usage{
		CPU: u.CPU - before.CPU, ClientCPU: u.ClientCPU - before.ClientCPU,
		Heap: Heap{u.Heap.Bytes - before.Heap.Bytes, u.Heap.Objects - before.Heap.Objects},
	}
}

// Heap holds cumulative allocation counters.
type Heap struct {
	Bytes   float64
	Objects float64
}

func scrapeHeap(ctx context.Context, admin string) (h Heap, err error) {
	err = Scrape(ctx, admin, h.metrics())
	return h, err
}

func (h *Heap) metrics() map[string]*float64 {
	return map[string]*float64{"go_memstats_alloc_bytes_total": &h.Bytes, "go_memstats_mallocs_total": &h.Objects}
}

// Scrape reads the named metrics from an admin address into want.
func Scrape(ctx context.Context, admin string, want map[string]*float64) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+admin+"/metrics", nil)
	if err != nil {
		return err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("read metrics: %w", err)
	}
	defer resp.Body.Close()
	return readMetrics(resp.Body, want)
}

// readMetrics parses the first series of each wanted metric from the Prometheus text format.
func readMetrics(metrics io.Reader, want map[string]*float64) (err error) {
	missing := maps.Clone(want)
	for lines := bufio.NewScanner(metrics); lines.Scan(); {
		series, value, _ := strings.Cut(lines.Text(), " ")
		name, _, labeled := strings.Cut(series, "{")
		to := missing[name]
		if to == nil {
			continue
		}
		if labeled { // label values may contain spaces
			value = lines.Text()[strings.LastIndexByte(lines.Text(), '}')+1:]
		}
		if *to, err = strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil {
			return fmt.Errorf("read metrics: %s: %w", name, err)
		}
		delete(missing, name)
	}

	for name := range missing {
		return fmt.Errorf("read metrics: no %s", name)
	}
	return nil
}
