// Package embedded implements the trace store on the local disk with Pebble and a block store.
package embedded
