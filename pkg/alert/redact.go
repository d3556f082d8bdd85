package alert

import "slices"

// Redact removes the errors and log lines that an alert quotes.
func (a *Alert) Redact() {
	a.Parts = nil
	a.Statement = ""
}

// Redact removes the quotes from all alerts of the loop. Later windows add their own.
func (l *Loop) Redact() {
	for _, t := range slices.Concat(l.Tests, l.Cooling) {
		t.Redact()
	}
}
