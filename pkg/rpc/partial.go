package rpc

// PartialHeader marks an incomplete response. It has one value per instance that failed to respond,
// holding its address. The gateway forwards it to clients.
const PartialHeader = "triflow-partial"
