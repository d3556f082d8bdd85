// Package cluster runs the Raft groups of one voter. It partitions traces among the groups, balances
// leadership among the voters and restarts the replicas after a storage failure.
package cluster
