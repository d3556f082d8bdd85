// Package disk provides a real file system with fault injection: power failure, I/O errors, stalls
// and a full disk.
package disk
