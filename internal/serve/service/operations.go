package service

import (
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// Op is an operation, whichever port it arrives at.
type Op uint8

// The operations. A new one needs a row in operations, and one in the test of all ports
// (kv/etcd/matrix_test.go).
const (
	OpUnknown Op = iota
	OpLogin      // and the other calls that a client makes before it has logged in
	OpStatus
	OpMembers
	OpGet
	OpRange
	OpWatch
	OpPut
	OpDelete
	OpDeleteRange
	OpSwap
	OpTxn
	OpReadStream
	OpWaitStreams
	OpListStreams
	OpReportJobs
	OpGrant
	OpRenew
	OpRevoke
	OpInspectLease
	OpListLeases
	OpAppend
	OpAppendBatch
	OpLogGet
	OpLogFollow
	OpTrim
	OpTransfer
	OpCheckMembers
	OpChangeMembers
	OpCompact
	OpRaiseRevision
	OpHash
	OpBackup
	OpExport
	OpRaiseFormat
	OpAccess
	OpChangeAccess
	OpUsage
	OpBusiest
	OpLocks
	OpHolders
	OpDrain
	OpRevisionAt
	OpCluster
	OpCreateGroup
	OpDropGroup
	OpChangeCluster
	OpRecoverGroup
	OpRestoreGroup
	OpReplaceGroup
	OpCopyGroup
	OpCheckRestore

	// Ops is the number of operations.
	Ops
)

// trait is a set of properties of an operation.
type trait uint16

const (
	write     trait = 1 << iota // it may change something
	viaLeader                   // the leader serves it, or a follower if Request.Forward is set
	atLeader                    // only the leader serves it
	onStore                     // its group must be a store
	onLog                       // its group must not be a store
	streams                     // its answer comes in parts, which a rights.Stream checks
	audited                     // the log records who did it
	anonymous                   // it needs no user
	// diagnostic operations report why a node can't serve and where the others are. They work with
	// an outdated access state, and other nodes may call them.
	diagnostic
	changesKeys // the audit log records it, as it does the audited ones
	lengthy     // it is expected to take long, and is never logged as slow
	forNodes    // other nodes may call it, too
	onCluster   // it has no group, and needs its right on all groups
	ofDB        // a handle of kv.Host.DB sends it, so a member of the cluster needs no user for it

	storeWrite = write | viaLeader | onStore
)

// operations has the policy for each operation.
var operations = [Ops]struct {
	// label names the operation in metrics and logs.
	label rpc.Verb
	// right is needed on the request's keys or on its group; see Request.Needs. 0 means any user.
	right  access.Right
	traits trait
}{
	OpUnknown:       {0, access.Admin, 0},
	OpLogin:         {monitor.VerbLogin, 0, anonymous | lengthy},
	OpStatus:        {rpc.VerbStatus, 0, diagnostic},
	OpMembers:       {rpc.VerbMembers, 0, diagnostic},
	OpGet:           {rpc.VerbGet, access.Read, onStore | ofDB},
	OpRange:         {rpc.VerbRange, access.Read, onStore | ofDB},
	OpWatch:         {rpc.VerbWatch, access.Read, onStore | streams | ofDB},
	OpPut:           {rpc.VerbPut, access.Write, storeWrite | changesKeys | ofDB},
	OpDelete:        {rpc.VerbDelete, access.Write, storeWrite | changesKeys | ofDB},
	OpDeleteRange:   {rpc.VerbDelete, access.Write, storeWrite | changesKeys | ofDB},
	OpSwap:          {rpc.VerbSwap, access.Write, storeWrite | changesKeys | ofDB},
	OpTxn:           {rpc.VerbTxn, 0, storeWrite | changesKeys | ofDB},
	OpReadStream:    {rpc.VerbReadStream, access.Read, onStore | ofDB},
	OpWaitStreams:   {rpc.VerbWaitStreams, access.Read, onStore | ofDB},
	OpListStreams:   {rpc.VerbStreams, access.Read, onStore | ofDB},
	OpReportJobs:    {rpc.VerbReportJobs, access.Write, onStore | ofDB},
	OpGrant:         {rpc.VerbGrant, access.Lease, storeWrite | ofDB},
	OpRenew:         {rpc.VerbRenew, access.Lease, storeWrite | ofDB},
	OpRevoke:        {rpc.VerbRevoke, access.Lease, storeWrite | changesKeys | ofDB},
	OpInspectLease:  {rpc.VerbLeases, access.Lease, viaLeader | onStore},
	OpListLeases:    {rpc.VerbLeases, access.Lease, viaLeader | onStore},
	OpAppend:        {rpc.VerbAppend, access.Write, write | viaLeader | onLog},
	OpAppendBatch:   {rpc.VerbAppendBatch, access.Write, write | viaLeader | onLog},
	OpLogGet:        {rpc.VerbLogGet, access.Read, 0},
	OpLogFollow:     {rpc.VerbLogFollow, access.Read, streams},
	OpTrim:          {rpc.VerbTrim, access.Admin, write | viaLeader | onLog | audited},
	OpTransfer:      {rpc.VerbTransfer, access.Members, write | atLeader | audited | lengthy},
	OpCheckMembers:  {rpc.VerbCheckChange, access.Members, atLeader | lengthy},
	OpChangeMembers: {rpc.VerbChange, access.Members, write | atLeader | audited | lengthy},
	OpCompact:       {rpc.VerbCompact, access.Admin, storeWrite | audited},
	OpRaiseRevision: {rpc.VerbRaiseRevision, access.Admin, storeWrite | audited},
	OpHash:          {rpc.VerbHash, access.Admin, onStore | lengthy},
	OpBackup:        {monitor.VerbSnapshot, access.Admin, onStore | lengthy},
	OpExport:        {rpc.VerbExport, access.Admin, streams},
	OpRaiseFormat:   {rpc.VerbFormat, access.Admin, write | atLeader | audited},
	OpAccess:        {rpc.VerbAccess, access.Admin, viaLeader | onStore},
	OpChangeAccess:  {rpc.VerbChangeAccess, access.Admin, storeWrite | audited},
	OpUsage:         {rpc.VerbUsage, access.Read, onStore},
	OpBusiest:       {rpc.VerbBusiest, access.Admin, lengthy},
	OpLocks:         {rpc.VerbLocks, access.Read, onStore},
	OpHolders:       {rpc.VerbHolders, access.Read, onStore | forNodes},
	OpDrain:         {rpc.VerbDrain, access.Members, write | audited},
	OpRevisionAt:    {rpc.VerbRevisionAt, access.Admin, onStore},
	OpCluster:       {rpc.VerbCluster, access.Admin, onCluster},
	OpCreateGroup:   {rpc.VerbCreateGroup, access.Admin, write | onCluster | audited | lengthy},
	OpDropGroup:     {rpc.VerbDropGroup, access.Admin, write | onCluster | audited | lengthy},
	OpChangeCluster: {rpc.VerbChangeCluster, access.Members, write | onCluster | audited | lengthy},
	OpRecoverGroup:  {rpc.VerbRecoverGroup, access.Admin, write | onCluster | audited | lengthy},
	// Their parts have no data, so they lack the trait streams, which would keep them out of the audit log.
	OpRestoreGroup: {rpc.VerbRestoreGroup, access.Admin, write | onCluster | audited | lengthy},
	OpReplaceGroup: {rpc.VerbReplaceGroup, access.Admin, write | onCluster | audited | lengthy},
	OpCopyGroup:    {rpc.VerbCopyGroup, access.Admin, write | onCluster | audited | lengthy},
	OpCheckRestore: {rpc.VerbCheckRestore, access.Admin, onCluster | lengthy},
}

func (op Op) has(t trait) bool { return operations[op].traits&t != 0 }

// OnCluster reports whether the operation is about the whole cluster.
func (op Op) OnCluster() bool { return op.has(onCluster) }

// String returns the operation's label in metrics.
func (op Op) String() string { return monitor.VerbName(operations[op].label) }

// ForNodes reports whether another node may call the operation without a user, for its admin pages.
func (op Op) ForNodes() bool { return op.has(diagnostic | forNodes) }

// OfDB reports whether a handle of kv.Host.DB sends the operation.
func (op Op) OfDB() bool { return op.has(ofDB) }
