// Package consensus checks that the sampling service is linearizable under faults. Voters run as
// real processes, each with its own network namespace and disk. Processes are killed, paused and
// restarted; links are partitioned or delayed; disks lose power, fail, stall and fill up.
//
// Clients on every voter contend for the same traces, policies, document and lease. Porcupine
// checks the history of each register. A ledger independently records acknowledged results, and
// every voter must return them at the end. One cluster has a single Raft group; the others have
// several.
//
// Faults are derived from a seed, and consecutive seeds cover all fault types. The test fails if a
// type never takes effect. Set TRIFLOW_TEST_SEEDS to change the number of seeds and
// TRIFLOW_TEST_SEED to choose the first. A failure reports its seed and a directory with the
// voters' logs and history.html, which visualizes the first non-linearizable register.
//
// To check the test itself, point TRIFLOW_TEST_BINARY at a deliberately broken build. For example,
// a build that did not sync its log failed at seed 2, the first that kills all voters.
package consensus
