package raft

// For the external tests.
const (
	DefaultMaxAppendBytes = defaultMaxAppendBytes
	MaxMembers            = maxMembers
)
