package load

// Apply marks a storage engine without a log, which flushes nothing before it returns from a Txn. It is not an
// operation. Only the workloads that compare such engines require it.
const Apply Kind = "apply"
