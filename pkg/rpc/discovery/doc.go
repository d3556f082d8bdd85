// Package discovery finds the processes of a service: for gRPC by a resolver on Consul or a fixed list, for others by a
// registration there, and each by itself for who talks to all of them.
//
// A target consul:///NAME resolves to the instances of NAME whose health check passes, and follows every change by a
// blocking query. While the agent is away the last set stays: who was healthy is more likely right than nobody. A
// target static:///HOST:PORT,HOST:PORT is a list. Nothing is registered with gRPC for the whole process: pass the
// builders to grpc.WithResolvers.
package discovery
