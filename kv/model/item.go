package model

import "github.com/ledgerkv/ledgerkv/statemachine"

// Revision is a counter that numbers the successive states of a store. A new store is at revision
// 0. A write that changes keys or streams normally adds 1 to the revision. The revision can grow by
// more than 1 in a restore, in a very large range delete, or in a transaction that contains
// [OpNextRevision].
type Revision = statemachine.Revision

// Latest selects the newest revision when it is passed as the revision to read.
const Latest Revision = 0

// Index is the index of a log entry.
type Index = statemachine.Index

// Item is a key and its value at a revision.
type Item struct {
	Key   []byte
	Value []byte
	// CreateRevision is the revision at which the key was created. A key that is deleted and put
	// again gets a new CreateRevision.
	CreateRevision Revision
	// ModRevision is the revision of the last change.
	ModRevision Revision
	// Version is 1 when the key is created. Each later put adds 1.
	Version uint64
	// Lease is the key's lease, 0 for none.
	Lease LeaseID
}
