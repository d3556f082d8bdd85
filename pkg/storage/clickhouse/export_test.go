package clickhouse

// ClusterStatements returns the statements that create t in the database triflow of a cluster.
func ClusterStatements(cluster string, t Table) []string {
	return (&DB{database: "triflow", cluster: cluster}).createStatements(t)
}
