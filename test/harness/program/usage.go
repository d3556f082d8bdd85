package program

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// CPU returns the user and system CPU time that the process has used.
func (p *Program) CPU() (time.Duration, error) { return CPU(p.PID()) }

// CPU is like Program.CPU for any process.
func CPU(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("read cpu time: %w", err)
	}
	return parseCPUTime(stat)
}

// parseCPUTime sums fields 14 and 15 of /proc/PID/stat, which count 10 ms ticks. Field 2, the
// command name, may contain spaces.
func parseCPUTime(stat []byte) (time.Duration, error) {
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) < 13 {
		return 0, fmt.Errorf("read cpu time: %q has too few fields", stat)
	}

	user, err := strconv.ParseInt(string(fields[11]), 10, 64)
	system, err2 := strconv.ParseInt(string(fields[12]), 10, 64)
	return time.Duration(user+system) * 10 * time.Millisecond, errors.Join(err, err2)
}

// PeakRSS returns the peak resident set size in bytes.
func (p *Program) PeakRSS() (int64, error) { return PeakRSS(p.PID()) }

// PeakRSS is like Program.PeakRSS for any process.
func PeakRSS(pid int) (int64, error) { return memory(pid, "VmHWM") }

// RSS returns the current resident set size in bytes.
func (p *Program) RSS() (int64, error) { return memory(p.PID(), "VmRSS") }

// MappedRSS returns the part of the current resident set size that is mapped files, such as the binary, in bytes.
func (p *Program) MappedRSS() (int64, error) { return memory(p.PID(), "RssFile") }

// WrittenBytes returns the bytes that the process has caused to be written to storage.
func (p *Program) WrittenBytes() (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.PID()))
	if err != nil {
		return 0, fmt.Errorf("read written bytes: %w", err)
	}

	var n int64

	_, value, _ := strings.Cut(string(text), "\nwrite_bytes:")
	if _, err := fmt.Sscan(value, &n); err != nil {
		return 0, fmt.Errorf("read written bytes: %w", err)
	}
	return n, nil
}

func memory(pid int, name string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, fmt.Errorf("read memory: %w", err)
	}
	return parseMemory(string(text), name)
}

// parseMemory returns a field of /proc/PID/status in bytes.
func parseMemory(status, name string) (int64, error) {
	for line := range strings.Lines(status) {
		if key, value, _ := strings.Cut(line, ":"); key == name {
			kib, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("read memory: %s: %w", name, err)
			}
			return kib << 10, nil
		}
	}
	return 0, fmt.Errorf("read memory: no %s", name)
}
