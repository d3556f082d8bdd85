package app

import (
	"cmp"
	"fmt"
	"slices"
)

// AllProcesses returns the processes of the lab, followed by the application's processes with their defaults.
func (a *App) AllProcesses() []Process {
	const k6 = "exec k6 run --quiet --no-usage-report --address= --no-summary --no-thresholds " +
		"--log-format=raw --console-output=/srv/log/load.jsonl /srv/app/load.js"

	rate := map[string]string{"RATE": fmt.Sprint(a.Rate)}

	all := slices.Concat([]Process{
		{Name: "toxiproxy", Port: 8474, Manual: true, Command: "exec toxiproxy-server -host $ADDRESS"},
		{Name: "collector", Port: 4318, Command: "exec otelcol --config /srv/lab/collector.yaml --config /srv/app/collector.yaml"},
		{Name: "load", Manual: true, Command: k6, Env: rate},
		{Name: "extra-load", Manual: true, Command: k6, Env: rate},
	}, a.Processes)

	for i := range all {
		p := &all[i]
		p.Host = cmp.Or(p.Host, p.Name)
		p.Service = cmp.Or(p.Service, p.Name)
	}
	return all
}
