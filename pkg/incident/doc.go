// Package incident groups alerts into incidents.
//
// An incident is a set of alerts. An alert joins one when it fires, for a reason that the user can read, and never moves
// afterward, except for a notice that begins to page and an error log that outlasts its fault. The functions of the package are pure.
//
// An alert joins an incident through one of these links, or else opens another incident. Two incidents that
// have paged stay apart.
//
//   - Owner: The same owner has the same kind of symptom, or another kind within 2 minutes.
//   - Dependency: One owner waits for the other or uses it, and their symptoms began together. A slowdown
//     explains no failure that occurs at once.
//   - Error: Two owners begin to report the same error together.
//   - Client: The calls of one client to several targets begin to fail together.
//   - Neighborhood: The alert names no owner, like the alert of a request metric or of a silence, and began
//     with harm near it.
//   - Diagnosis: The explanation of a first page leads to the same entity, address, DNS resolver or node, or
//     three services are slow in their own code. Edits of two Kubernetes objects stay two incidents.
package incident
