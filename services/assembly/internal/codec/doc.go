// Package codec reads and writes the varints and length-prefixed fields of the storage formats.
package codec
