// Package fleet tracks OpAMP agents and computes the responses to their messages. It does no I/O
// and reads no clock. See https://opentelemetry.io/docs/specs/opamp.
//
// A configuration moves from OFFERED through APPLYING to APPLIED or FAILED.
//
// Invariants:
//   - An agent receives only documents that its credential allows. Its attributes select among them.
//   - While an agent is connected, its instance UID cannot be used under another credential name.
//   - An offer is repeated at most every 30 seconds until the agent reports its status, even a
//     failure. Agents that do not report status receive each configuration once.
//   - After a sequence gap, or a first message without a description, the server requests the
//     agent's full state.
//   - An agent that no longer matches any document keeps its configuration.
//   - At maxAgents, a new agent replaces a disconnected one or is told to retry later.
package fleet
