// Package diagnosis implements the diagnosis service, which groups anomalies into incidents
// (internal/group), ranks their root causes (internal/cause) and attaches evidence.
//
// Causes are ranked by probability. Ties are preserved, and the remainder to 1 is the probability
// that none applies. A missing symptom counts against a cause only if its series was evaluated.
// Ranking uses the service graph from before the incident, because a fault can remove edges. It is
// repeated when the incident's anomalies change and every few seconds while it is open.
//
// Incidents survive restarts: they and their graphs are stored by incident ID in incidents/ and
// graphs/, and only the Run goroutine modifies them. While the anomaly service is unavailable,
// incidents do not change. Without assembly or logs, they have less evidence.
package diagnosis
