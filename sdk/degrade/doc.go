// Package degrade provides a span exporter that removes detail under backpressure so that more
// spans are delivered.
//
//	degrader, err := degrade.New(exporter, degrade.WithKeys("http.request.body"))
//	...
//	spans, err := processor.New(degrader)
//	...
//	degrader.AdaptTo(spans.Pressure, time.Second)
//
// Three flags control what is removed:
//
//   - Values replaces span and event attributes that have a listed key or a long string value with
//     <key>.size, their length in bytes. Other types are measured as text. An existing <key>.size
//     is kept.
//   - Events removes events and adds them to the dropped event count.
//   - Links removes links and adds them to the dropped link count.
//
// The active flags are those passed to Set plus those of the current level: level 1 enables Values,
// 2 adds Events and 3 adds Links. The level moves by at most one per interval, and only during
// exports; see package pressure.
//
// A span's IDs, name, timestamps, status and parent never change. Other processors are unaffected.
package degrade
