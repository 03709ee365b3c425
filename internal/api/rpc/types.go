package rpc

import "github.com/ledgerkv/ledgerkv/kv/model"

// Empty is the arguments or the result of verbs that have none.
type Empty struct{}

// The types of package kv/model, as messages.
type (
	// Item is a key with its value.
	Item model.Item
	// DeleteResult answers DeleteArgs.
	DeleteResult model.DeleteResult
	// RangeResult answers RangeArgs.
	RangeResult model.RangeResult
	// TxnResult answers TxnArgs.
	TxnResult model.TxnResult
	// SwapResult answers SwapArgs.
	SwapResult model.SwapResult
	// NodeStatus is a node's report of its own state.
	NodeStatus model.NodeStatus

	groupStatus  model.GroupStatus
	member       model.Member
	rangeOptions model.RangeOptions
	compare      model.Compare
	txn          model.Txn
	op           model.Op
	opResult     model.OpResult
)

// PutArgs sets a key.
type PutArgs struct {
	Key   []byte
	Value []byte
	Lease uint64
}

// PutResult is the revision of a put.
type PutResult struct {
	Revision uint64
}

// GetArgs reads a key. Unless AnyReplica is set, a replica that is not the leader refuses the read
// levels that depend on the leader.
type GetArgs struct {
	Key []byte
	model.GetOptions
	AnyReplica bool
}

// GetResult is a key's item, if Found, and the state that was read.
type GetResult struct {
	Found bool
	model.GetResult
}

// DeleteArgs removes a key, or, with Range set, the keys that it selects.
type DeleteArgs struct {
	Key   []byte
	Range *model.RangeOptions
}

// RangeArgs selects keys. AnyReplica is as in GetArgs.
type RangeArgs struct {
	model.RangeOptions
	AnyReplica bool
}

// TxnArgs is a transaction. AnyReplica is as in GetArgs, for one that only reads.
type TxnArgs struct {
	model.Txn
	AnyReplica bool
	// Ticket is a turns.Ticket. It must be 0 in a write that may have been sent before.
	Ticket uint64
}

// CompactArgs makes the revisions below Revision unreadable.
type CompactArgs struct {
	Revision uint64
}

// RaiseRevisionArgs raises the store's revision to the clock, or to Minimum if that is higher.
type RaiseRevisionArgs struct {
	Minimum uint64
}

// SwapArgs sets a key if its mod revision is Expected. 0 requires that the key does not exist.
type SwapArgs struct {
	Key      []byte
	Expected uint64
	Value    []byte
}

// AppendArgs appends an entry to a log. Ack's values are those of node.Ack.
type AppendArgs struct {
	Body []byte
	Ack  uint8
}

// AppendResult has the entry's location, and the acknowledgement level that it reached. Length is
// the length of the record, including header and padding.
type AppendResult struct {
	Index    uint64
	Term     uint64
	Position uint64
	Length   uint32
	Ack      uint8
}

// AppendBatchArgs appends several entries, one after the other.
type AppendBatchArgs struct {
	Bodies []EntryBody
	Ack    uint8
}

// EntryBody is the body of an entry in a list.
type EntryBody struct{ Body []byte }

// AppendBatchResult has the locations of the entries. The first one is at Index.
type AppendBatchResult struct {
	Index  uint64
	Term   uint64
	Places []EntryPlace
	Ack    uint8
}

// EntryPlace is where an entry's record is.
type EntryPlace struct {
	Position uint64
	Length   uint32
}

// TrimArgs removes the entries of a log below First.
type TrimArgs struct {
	First uint64
}

// LogGetArgs reads a committed entry.
type LogGetArgs struct {
	Index uint64
}

// Record is an entry of a log. Kind's numbers are those of the record header (docs/internals/format.md).
type Record struct {
	Index    uint64
	Term     uint64
	Kind     uint8
	Position uint64
	Time     int64
	Body     []byte
}

// LogFollowArgs streams the committed entries in order, starting at From, and then new ones until
// it is canceled. Parts hold about MaxBytes. With 0, the node chooses the size.
type LogFollowArgs struct {
	From     uint64
	MaxBytes uint64
	// Term is that of the entry before From, or 0 if the client does not know it.
	Term uint64
}

// LogPart is a piece of a followed log, with the index up to which the replica knew entries to be
// committed.
type LogPart struct {
	Records []Record
	Commit  uint64
	// Term is that of the entry before the next part, or 0 if the replica does not have it.
	Term uint64
}

// TransferArgs transfers a group's leadership.
type TransferArgs struct {
	To string
}

// MembersArgs asks for a group's members. If Leader is set, the leader must answer.
type MembersArgs struct {
	Leader bool
}

// MembersResult has a group's members, and its leader as known to the responding node.
type MembersResult struct {
	Cluster string
	Leader  string
	Term    uint64
	Members []model.Member
	// SeenIndex and SeenTerm identify the configuration's entry, and Joint and Committed describe
	// its state. Last is the end of the log.
	SeenIndex uint64
	SeenTerm  uint64
	Joint     bool
	Committed bool
	Last      uint64
	// Unreachable names the members to which the node has no connection. It is set only without a group.
	Unreachable []string
	// Hosts has the IP addresses of each of Members, separated by spaces. It is set only without a group.
	Hosts []string
}

// MemberChange is a requested membership change. Kind's values are those of raft.ChangeKind.
type MemberChange struct {
	Kind     uint8
	ID       string
	Address  string
	Priority uint16
	Promote  bool
	Replaces string
	// Force skips the check for a reachable majority.
	Force bool
}

// ChangeArgs applies changes atomically. If Seen is set, it does so only if the given entry still
// holds the active configuration.
type ChangeArgs struct {
	Changes   []MemberChange
	Seen      bool
	SeenIndex uint64
	SeenTerm  uint64
}

// FormatArgs activates a higher entry format. 0 selects the highest that the leader supports.
type FormatArgs struct {
	To uint32
}

// FormatResult is the active entry format.
type FormatResult struct {
	Format uint32
}

// HashArgs asks for the hash of the keys at a revision, 0 for the newest, and for that of the
// present metadata.
type HashArgs struct {
	Revision     uint64
	MetadataOnly bool
	// ProgressOnly asks for no hash, but for the progress of another request with the same Revision.
	ProgressOnly bool
}

// HashResult has the hashes of the state that was read.
type HashResult struct {
	Hash            []byte
	Revision        uint64
	Applied         uint64
	Metadata        []byte
	MetadataApplied uint64
	// Hashing answers ProgressOnly. It is true if such a request is running, which has then read HashedKeys keys.
	Hashing    bool
	HashedKeys uint64
}

// WatchArgs streams the changes to the keys in [From, To) until it is canceled. An empty To means
// no upper bound. It starts at Revision, which must be at least 1. Previous and Progress are as in
// kv/model.
type WatchArgs struct {
	From     []byte
	To       []byte
	Revision uint64
	Previous bool
	Progress bool
}

// WatchPart is one message of a watch. With its events, everything up to Revision has been
// delivered. If Revision is 0, the events continue in the next part, and must be processed
// together.
type WatchPart struct {
	Revision uint64
	Events   []Event
}

// Event is a change of a key. For a delete, Item has only Key and ModRevision.
type Event struct {
	Item     Item
	Deleted  bool
	Previous *Item
}
