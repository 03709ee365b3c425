// Embedded compares LedgerKV's tables with embedded databases that are not replicated: go run . -tables, in this
// directory. With -transactions, it compares tables and jobs with PostgreSQL. It takes the flags of the benchmark
// (../README.md). README.md explains each database's settings.
package main

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/ledgerkv/ledgerkv/bench/embedded/internal/postgres"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/ours"
	"github.com/ledgerkv/ledgerkv/internal/bench/suite"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

// cacheBytes is about what LedgerKV's caches take by default on Pebble, before they grow.
const cacheBytes = 112 << 20

var peers = []peer{boltPeer, boltMsgpackPeer, badgerPeer, sqlitePeer, pebblePeer}

func main() {
	systems := ours.Systems()
	for _, p := range peers {
		systems = append(systems, p)
	}
	for _, e := range engines {
		systems = append(systems, e)
	}
	systems = append(systems, postgres.System{Root: postgres.Debian})
	os.Exit(suite.Main(systems, os.Args[1:]))
}

// database is an open peer. The methods are those of indexed.Table.
type database interface {
	PrepareUsers(ctx context.Context) error
	LoadUsers(ctx context.Context, users []indexed.User) error
	InsertUser(ctx context.Context, user indexed.User) error
	QueryUsers(ctx context.Context, org int64) (int, error)
	Close() error
}

// peer is a database as a load.System.
type peer struct {
	name, version, flushes string
	settings               []string
	// kinds are the supported operations. Default: inserts and queries.
	kinds []load.Kind
	open  func(dir string) (database, error)
}

func (p peer) Info() load.Info {
	kinds := p.kinds
	if kinds == nil {
		kinds = []load.Kind{indexed.Insert, indexed.Query}
	}
	return load.Info{
		Name: p.name, Version: p.version, Flushes: p.flushes, Durable: true, Settings: p.settings,
		Shapes: []load.Shape{load.OneNode}, Kinds: kinds,
	}
}

func (p peer) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	if setup.Shape != load.OneNode {
		return nil, load.ErrUnsupported
	}
	n := &node{peer: p, dir: setup.Dir}
	if err := n.OpenFiles(ctx); err != nil {
		return nil, err
	}
	if slices.Contains(p.kinds, indexed.Read) {
		return readingNode{n}, nil
	}
	return n, nil
}

// node is a started peer. Its database is nil while its files are closed.
type node struct {
	database
	peer peer
	dir  string
}

var _ indexed.Table = (*node)(nil)

var errDuplicate = errors.New("the ID or the email is taken")

func (n *node) OpenFiles(context.Context) (err error) {
	n.database, err = n.peer.open(n.dir)
	return err
}

func (n *node) CloseFiles(context.Context) error { return n.Close() }

func (n *node) Close() error {
	open := n.database
	if open == nil {
		return nil
	}
	n.database = nil
	return open.Close()
}

func (n *node) Do(context.Context, *load.Op) (load.Done, error) {
	return load.Done{}, load.ErrUnsupported
}

// readingNode is a node whose database is bbolt.
type readingNode struct{ *node }

func (n readingNode) Reader() indexed.Reader { return n.database.(indexed.Reader) }

func (n readingNode) ReplaceUsers(_ context.Context, users []indexed.User) error {
	return n.database.(boltDB).replace(users)
}
