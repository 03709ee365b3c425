package instance

import (
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// succession is what the nodes share that follow each other in one process and directory, as a host starts over.
// The host calls Retire, Node.Close, SetAside and Open for each new node, and Close after the last one's Close.
type succession struct {
	handovers replica.Handovers
	// lock is the directory's lock from the Close of a retired node until the next node is open, and otherwise nil.
	lock io.Closer
	// relay is nil unless the nodes use Options.Transport.
	relay *relay
}

// Retire makes n.Close keep the directory locked and Options.Transport open. The handles that OpenGroup has
// returned for the selected groups will continue on a later node.
func (s *succession) Retire(n *Node, continues func(raft.GroupID) bool) {
	n.retired.Store(true)
	n.RetireHandles(continues)
}

// keep takes over from a retired node whose loops have ended.
func (s *succession) keep(n *Node) {
	s.lock = n.lock
	if s.relay != nil {
		n.Links.Transport.SetPeers(nil) // The loops may have set them again.
	}
}

// SetAside moves the data of n, which has retired and closed, out of the next node's way.
func (s *succession) SetAside(n *Node) error {
	if s.lock == nil {
		return errors.New("node: the node was closed, so another process may be using its directory")
	}
	return datadir.SetAside(n.Opts.FS, n.Opts.Dir)
}

// Open opens the next node.
func (s *succession) Open(opts config.Options) (*Node, error) {
	if opts.Seed != 0 {
		opts.Seed += s.handovers.Retirements() << 32 // Peers tell runs apart by a random number.
	}
	return s.open(opts)
}

// lockDirectory creates and locks the directory, or returns the lock that a retired node has left.
func (s *succession) lockDirectory(opts *config.Options) (io.Closer, error) {
	if lock := s.lock; lock != nil {
		s.lock = nil
		return lock, nil
	}
	if err := opts.FS.MkdirAll(opts.Dir); err != nil {
		return nil, fmt.Errorf("node: creating %s: %w", opts.Dir, err)
	}
	lock, err := opts.FS.Lock(path.Join(opts.Dir, datadir.LockFile))
	if errors.Is(err, fs.ErrLockedHere) {
		return nil, fmt.Errorf("node: %s is already open in this process; share that store, or close it first: %w",
			opts.Dir, err)
	}
	if errors.Is(err, fs.ErrLocked) {
		return nil, fmt.Errorf("node: %s is in use by another process: %w", opts.Dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("node: locking %s: %w", opts.Dir, err)
	}
	return lock, nil
}

// Abandon makes the handles that wait for a group's next replica fail with ErrClosed.
func (s *succession) Abandon(id raft.GroupID) {
	s.handovers.Abandon(id)
}

// Close abandons all groups, and releases what no node has taken over.
func (s *succession) Close() (err error) {
	s.handovers.AbandonAll()
	if s.relay != nil && s.relay.isDetached() {
		err = s.relay.transport.Close()
		s.relay = nil
	}
	if s.lock != nil {
		err = errors.Join(err, s.lock.Close())
		s.lock = nil
	}
	return err
}
