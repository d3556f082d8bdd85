package report

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// describeMachine returns one line for each available fact about the machine.
func describeMachine(dir string) []string {
	facts := []string{fmt.Sprintf("%s, %d cores", field(read("/proc/cpuinfo"), "model name"), runtime.NumCPU())}
	if kib, err := strconv.ParseFloat(strings.TrimSuffix(field(read("/proc/meminfo"), "MemTotal"), " kB"), 64); err == nil {
		facts = append(facts, fmt.Sprintf("%.1f GiB of memory", kib/(1<<20)))
	}

	facts = append(facts, "Linux "+strings.TrimSpace(read("/proc/sys/kernel/osrelease")))
	if disk := diskOf(read("/proc/mounts"), dir); disk != "" {
		facts = append(facts, "data on "+disk)
	}
	if load := strings.Fields(read("/proc/loadavg")); len(load) > 3 {
		facts = append(facts, "load average before the runs "+strings.Join(load[:3], ", ")+" (nonzero means other processes were active)")
	}
	return facts
}

// commit returns the current Git revision, or "unknown".
func commit(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty", "--abbrev=12", "--exclude=*").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// diskOf describes the entry of /proc/mounts that contains dir. The longest match wins, then the
// last.
func diskOf(mounts, dir string) string {
	best, disk := "", ""
	for line := range strings.Lines(mounts) {
		words := strings.Fields(line)
		if len(words) < 3 || len(words[1]) < len(best) || !within(dir, words[1]) {
			continue
		}

		best, disk = words[1], words[2]
		if device := filepath.Base(words[0]); strings.HasPrefix(words[0], "/dev/") {
			disk += " of " + device + deviceType(device)
		}
	}
	return disk
}

func within(dir, mount string) bool {
	rel, err := filepath.Rel(mount, dir)
	return err == nil && rel != ".." && !strings.HasPrefix(rel, "../")
}

// deviceType describes a block device. Virtual devices may report it incorrectly.
func deviceType(device string) string {
	switch strings.TrimSpace(read("/sys/class/block/" + device + "/queue/rotational")) {
	case "0":
		return ", reported as solid-state"
	case "1":
		return ", reported as rotational"
	}
	return ""
}

// field returns the value of the first line of the form "name: value".
func field(text, name string) string {
	for line := range strings.Lines(text) {
		if key, value, found := strings.Cut(line, ":"); found && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// read returns the contents of a file, or "" on error.
func read(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return string(text)
}
