// Package incident groups alerts into incidents, and measures their impact. Its functions are pure.
//
// An incident is one onset in one connected system. An alert joins an incident when it fires, and never moves afterward, except
// for a notice that begins to page and for symptoms that outlast the fault.
//
//   - Alerts that begin within about 30 s join, unless nothing connects them.
//   - A later alert joins only if it has no other error and no other origin. Otherwise it opens a new incident, however many
//     are open.
//
// Two faults that begin together therefore share an incident. Group.OtherOrigins finds the second one.
package incident
