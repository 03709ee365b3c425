package raft

// For the external tests.
const (
	DefaultMaxAppendBytes  = defaultMaxAppendBytes
	DefaultElectionTimeout = defaultElectionTimeout
	MaxMembers             = maxMembers
)

var ErrMalformed = errMalformed

type (
	ProtocolError = badMessageError
	EntryError    = entryError
)
