package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/logqueue"
	"github.com/ledgerkv/ledgerkv/node"
)

// Open opens a node with the groups of opts and returns its store. It blocks while the logs are
// recovered. Closing the store closes the node.
//
// A new cluster elects a leader once every initial member has been started; until then calls wait.
// Open fails, and changes nothing, if the directory is in use, damaged, or belongs to another node
// or cluster, or if the port of opts.Serve can't be opened.
func Open(opts Options) (*Store, error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	opts.setDefaults()
	var flushLog func()
	opts.Logger, flushLog = logqueue.Wrap(opts.Logger) // one queue for all keeps the order
	defer flushLog()
	e := &embedded{stores: map[string]*Store{}, flushLog: flushLog}
	s, err := e.open(&opts)
	if err != nil {
		return nil, errors.Join(err, e.close())
	}
	s.embedded, s.release = e, sync.OnceValue(e.close)
	return s, nil
}

// embedded is what Open has opened. Fields are nil until then.
type embedded struct {
	port    Port
	factory *Factory
	node    *node.Node
	// stores are all stores by name.
	stores   map[string]*Store
	flushLog func()
}

// open opens everything and returns the store with groupName. After an error close is due.
func (e *embedded) open(opts *Options) (*Store, error) {
	settings := opts.node()
	var err error
	if opts.Serve != nil { // first, as a port in use is the likeliest fault
		if e.port, err = opts.Serve(settings); err != nil {
			return nil, err
		}
		settings.Client = cmp.Or(settings.Client, e.port.Address())
	}
	engines := EngineOptions{Dir: filepath.Join(opts.Dir, "engines"), CacheBytes: opts.CacheBytes, Logger: opts.Logger}
	if e.factory, err = NewFactory(opts.Engine, engines); err != nil {
		return nil, err
	}
	if e.node, err = node.Open(settings); err != nil {
		return nil, err
	}
	var served []Served
	for _, g := range opts.stores() {
		g.Factory = e.factory
		group, err := e.node.OpenGroup(g)
		if err != nil {
			return nil, err
		}
		s, err := AttachWith(group, AttachOptions{KeepHistory: cmp.Or(opts.KeepHistory, DefaultKeepHistory), HistoryBytes: opts.HistoryBytes, LeaderOnly: opts.LeaderOnly})
		if err != nil {
			return nil, err
		}
		s.node, e.stores[g.Name] = e.node, s
		served = append(served, Served{Group: group, Store: s, Engine: opts.Engine})
	}
	for _, g := range opts.Logs {
		group, err := e.node.OpenGroup(g)
		if err != nil {
			return nil, err
		}
		served = append(served, Served{Group: group})
	}
	if e.port != nil {
		err = e.port.Serve(e.node, served)
	}
	return e.stores[groupName], err
}

// close closes what was opened, the port first.
func (e *embedded) close() error {
	defer e.flushLog()
	var errs []error
	if e.port != nil {
		errs = append(errs, e.port.Close())
	}
	if e.node != nil {
		errs = append(errs, e.node.Close())
	}
	if e.factory != nil {
		errs = append(errs, e.factory.Close())
	}
	return errors.Join(errs...)
}

// Other returns a store that Options.Stores names, nil if there is none. Closing it does nothing:
// it is closed with s.
func (s *Store) Other(name string) *Store {
	if s.embedded == nil || name == groupName {
		return nil
	}
	return s.embedded.stores[name]
}

// Log returns a log that Options.Logs names, nil if there is none. It is closed with s.
func (s *Store) Log(name string) *node.Group {
	if s.embedded == nil || s.embedded.stores[name] != nil {
		return nil
	}
	return s.embedded.node.Group(name)
}

// AttachOptions configure a store on an existing node. Zero values mean the defaults.
type AttachOptions struct {
	// KeepHistory and HistoryBytes are those of Options. They apply to all stores of the group on this
	// node: the last that were given count. If none were, the defaults apply from when this node leads
	// until Store.KeepHistory is called.
	KeepHistory  time.Duration
	HistoryBytes uint64
	// LeaderOnly is that of Options, for this store alone.
	LeaderOnly bool
}

// Attach returns the store of a group that was opened with a Factory. Closing the store does not
// close the node. Old revisions are compacted as with Open; see AttachWith.
func Attach(group *node.Group) (*Store, error) { return AttachWith(group, AttachOptions{}) }

// AttachWith is Attach with settings.
func AttachWith(group *node.Group, opts AttachOptions) (*Store, error) {
	if !kvmachine.Runs(group) {
		return nil, fmt.Errorf("kv: group %q is no key-value group: expected a machine made by a Factory of this package, found %T", group.Name(), group.Machine())
	}
	maintainer, err := maintainerOf(group, opts.KeepHistory, opts.HistoryBytes)
	if err != nil {
		return nil, err
	}
	return &Store{replica: groupReplica{kvmachine.Group{Group: group}, opts.LeaderOnly}, group: group, maintainer: maintainer}, nil
}

// Group returns the store's group, for its roles and its log.
func (s *Store) Group() *node.Group { return s.group }

// Status is the state of a store's replica: of its group, with the newest applied revision and the
// oldest readable one.
type Status struct {
	node.Status
	Revision, Compacted Revision
}

// Status returns the state of this replica, leader or not. Errors: ErrClosed, ctx's error.
func (s *Store) Status(ctx context.Context) (Status, error) {
	group, err := s.group.Status(ctx)
	if err != nil {
		return Status{}, err
	}
	m := s.replica.Current()
	return Status{Status: group, Revision: m.Revision(), Compacted: m.Compacted()}, nil
}

// Transfer makes another node the leader and blocks until it is; errors as node.Group.Transfer.
func (s *Store) Transfer(ctx context.Context, to NodeID) error { return s.group.Transfer(ctx, to) }
