package kv

import (
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
)

// sampling reports whether c is an embedded call that has to be counted by key, for "ledgerkv top".
func (s *Store) sampling(c *call) bool { return c.embedded() && s.recorder.monitor.Activity.Sampling() }

func embeddedClient() rpc.Client {
	return rpc.Client{Port: monitor.Embedded.String(), Process: rpc.ThisProcess()}
}

// sample counts an embedded call. REQUIRES: s.sampling.
func (s *Store) sample(write bool, accesses ...inspect.Access) {
	s.recorder.monitor.Activity.Count(s.group.Name(), embeddedClient(), write, accesses)
}

// sampleKey counts an embedded call that names one key, range or stream, if calls are being counted.
func (s *Store) sampleKey(c *call, key []byte, kind rpc.KeyKind, write bool) {
	if s.sampling(c) {
		s.sample(write, inspect.NewAccess(key, kind, write))
	}
}

// noteJoin records the time of a transaction that has succeeded, if it has joined the queue of a lock.
func (s *Store) noteJoin(txn *Txn, revision Revision) {
	if lease := inspect.Joins(txn); lease != 0 && s.recorder != nil {
		place := session.Place{Token: uint64(revision)}
		s.recorder.monitor.Holders.NotePlaces(s.group.Name(), lease, place)
	}
}

// noteGranted records a grant or renewal by the embedding program. The service records those that
// arrive at a port.
func (s *Store) noteGranted(c *call, id LeaseID) {
	if s.sampling(c) {
		s.sample(true)
	}
	if c.embedded() {
		s.recorder.monitor.Holders.NoteClient(s.group.Name(), id, embeddedClient())
	}
}

// noteRenewed records a renewal, and the places in lock queues that a session has reported with it.
func (s *Store) noteRenewed(c *call, ids, missing []LeaseID, places []session.Place) {
	if s.recorder == nil || len(missing) > 0 {
		return
	}
	if len(places) > 0 && len(ids) == 1 {
		s.recorder.monitor.Holders.NotePlaces(s.group.Name(), ids[0], places...)
	}
	for _, id := range ids {
		s.noteGranted(c, id)
	}
}
