package rpc

import "fmt"

// Protocol is the protocol version that this package implements.
const Protocol = 1

// Verb is the operation of a request.
type Verb uint8

// The verbs, with their arguments and results.
const (
	VerbPut       Verb = 1  // PutArgs → PutResult
	VerbGet       Verb = 2  // GetArgs → GetResult
	VerbDelete    Verb = 3  // DeleteArgs → DeleteResult
	VerbRange     Verb = 4  // RangeArgs → RangeResult
	VerbTxn       Verb = 5  // TxnArgs → TxnResult
	VerbCompact   Verb = 6  // CompactArgs → Empty
	VerbSwap      Verb = 7  // SwapArgs → SwapResult
	VerbAppend    Verb = 8  // AppendArgs → AppendResult
	VerbLogGet    Verb = 9  // LogGetArgs → Record
	VerbLogFollow Verb = 10 // LogFollowArgs → LogPart, many
	VerbStatus    Verb = 11 // Empty → NodeStatus; without a group
	VerbTransfer  Verb = 12 // TransferArgs → Empty
	VerbMembers   Verb = 13 // MembersArgs → MembersResult; without a group: all nodes that this one knows
	VerbHash      Verb = 14 // HashArgs → HashResult
	VerbChange    Verb = 15 // ChangeArgs → Empty
	VerbFormat    Verb = 16 // FormatArgs → FormatResult
	VerbWatch     Verb = 17 // WatchArgs → WatchPart, many
	VerbGrant     Verb = 18 // GrantArgs → Empty
	VerbRenew     Verb = 19 // RenewArgs → RenewResult
	VerbRevoke    Verb = 20 // RevokeArgs → Empty
	VerbLeases    Verb = 21 // LeasesArgs → LeasesResult
	// VerbAppendBatch: AppendBatchArgs → AppendBatchResult.
	VerbAppendBatch Verb = 22
	// VerbAccess: AccessArgs → AccessResult.
	VerbAccess Verb = 23
	// VerbChangeAccess: ChangeAccessArgs → ChangeAccessResult.
	VerbChangeAccess Verb = 24
	// VerbCheckChange: ChangeArgs → Empty. It is refused as VerbChange would be, and changes nothing.
	VerbCheckChange Verb = 25
	// VerbTrim: TrimArgs → Empty.
	VerbTrim Verb = 26
	// VerbReadStream: ReadStreamArgs → StreamPage.
	VerbReadStream Verb = 27
	// VerbStreams: StreamsArgs → StreamList.
	VerbStreams Verb = 28
	// VerbRaiseRevision: RaiseRevisionArgs → PutResult.
	VerbRaiseRevision Verb = 29
	// VerbExport: ExportArgs → ExportPart, many; without a group for ExportGroups.
	VerbExport Verb = 30

	VerbUsage      Verb = 31 // UsageArgs → UsageResult
	VerbBusiest    Verb = 32 // BusiestArgs → BusiestResult
	VerbLocks      Verb = 33 // LocksArgs → LocksResult
	VerbHolders    Verb = 34 // HoldersArgs → HoldersResult
	VerbDrain      Verb = 35 // DrainArgs → Empty; without a group
	VerbRevisionAt Verb = 36 // RevisionAtArgs → RevisionAtResult

	// These are about the whole cluster, and are sent without a group.
	VerbCluster       Verb = 37 // Empty → ClusterInfo
	VerbCreateGroup   Verb = 38 // NewGroup → GroupInfo
	VerbDropGroup     Verb = 39 // DropGroupArgs → Empty
	VerbChangeCluster Verb = 40 // ChangeArgs without Seen → Empty
	VerbRecoverGroup  Verb = 41 // RecoverGroupArgs → GroupInfo

	// VerbWaitStreams: WaitStreamsArgs → WaitStreamsResult.
	VerbWaitStreams Verb = 42

	// RestoreGroupArgs → RestorePart, many; without a group. RestoreGroupArgs.Verb chooses among them.
	VerbRestoreGroup Verb = 43
	VerbReplaceGroup Verb = 44
	VerbCheckRestore Verb = 45
	VerbCopyGroup    Verb = 47

	// VerbReportJobs: ReportJobsArgs → Empty.
	VerbReportJobs Verb = 46
)

var verbNames = [...]string{
	"", "put", "get", "delete", "range", "txn", "compact", "swap", "append", "log get", "log follow",
	"status", "transfer", "members", "hash", "change members", "raise format", "watch", "grant", "renew",
	"revoke", "leases", "append batch", "access", "change access", "check members", "trim", "read stream",
	"streams", "raise revision", "export", "usage", "busiest", "locks", "holders", "drain", "revision at",
	"cluster", "create group", "drop group", "change cluster", "recover group", "wait streams",
	"restore group", "replace group", "check restore", "report jobs", "copy group",
}

// Verbs is one more than the highest verb, Codes one more than the highest code: the sizes of
// tables by verb and by code.
const (
	Verbs = len(verbNames)
	Codes = len(codes)
)

// String returns the verb's name in lower case.
func (v Verb) String() string {
	if v == 0 || int(v) >= len(verbNames) {
		return fmt.Sprintf("verb(%d)", uint8(v))
	}
	return verbNames[v]
}

// Writes reports whether a request with this verb may change state, so that it must not be retried
// if its outcome is unknown.
func (v Verb) Writes() bool {
	switch v {
	case VerbPut, VerbDelete, VerbTxn, VerbCompact, VerbSwap, VerbAppend, VerbTransfer, VerbChange, VerbFormat,
		VerbGrant, VerbRenew, VerbRevoke, VerbAppendBatch, VerbChangeAccess, VerbTrim, VerbRaiseRevision, VerbDrain,
		VerbCreateGroup, VerbDropGroup, VerbChangeCluster, VerbRecoverGroup, VerbRestoreGroup, VerbReplaceGroup,
		VerbReportJobs, VerbCopyGroup:
		return true
	}
	return false
}

// hasLists reports whether the arguments have lists that take much more memory once decoded.
func (v Verb) hasLists() bool {
	return v == VerbTxn || v == VerbChange || v == VerbCheckChange || v == VerbAppendBatch || v == VerbChangeAccess ||
		v == VerbHolders || v == VerbCreateGroup || v == VerbChangeCluster || v == VerbWaitStreams ||
		v == VerbReportJobs
}

// Streams reports whether the answer to a request with this verb comes in parts.
func (v Verb) Streams() bool {
	return v == VerbLogFollow || v == VerbWatch || v == VerbExport || v.Restores()
}

// Restores reports whether the verb's arguments are RestoreGroupArgs.
func (v Verb) Restores() bool {
	return v == VerbRestoreGroup || v == VerbReplaceGroup || v == VerbCheckRestore || v == VerbCopyGroup
}

// Lasts reports whether the verb is that of a stream, of a long poll or of a keep-alive. These go on
// until the client has had enough, so a cancellation is their normal end.
func (v Verb) Lasts() bool {
	if v.Restores() { // It has an end of its own.
		return false
	}
	return v.Streams() || v == VerbReadStream || v == VerbWaitStreams || v == VerbBusiest || v == VerbRenew
}
