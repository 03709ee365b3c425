package model

import "github.com/ledgerkv/ledgerkv/statemachine"

// Revision is a version of the store. An empty store is at revision 0. Each put, delete or
// transaction that changes a key or a stream adds 1.
type Revision = statemachine.Revision

// Latest, as a revision to read, is the newest one.
const Latest Revision = 0

// Index is the index of a log entry.
type Index = statemachine.Index

// Item is a key and its value at a revision.
type Item struct {
	Key   []byte
	Value []byte
	// CreateRevision is the revision at which the key was created, or created again after a delete.
	CreateRevision Revision
	// ModRevision is the revision of the last change.
	ModRevision Revision
	// Version counts the changes since the key was created, starting at 1.
	Version uint64
	// Lease is the key's lease, 0 for none.
	Lease LeaseID
}
