// Package rpc provides gRPC connections between Triflow services, with the same deadlines and error
// formats in process and over the network.
package rpc
