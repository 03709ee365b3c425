package ours

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/secure"
)

// lease is the lease duration of groups that serve lease reads. It is below the election timeout,
// and well above the heartbeat interval.
const lease = 400 * time.Millisecond

// spec describes a member. It is passed to other processes as JSON.
type spec struct {
	// ID identifies the member in Peers. Dir is its data directory.
	ID     string `json:"id"`
	Dir    string `json:"dir"`
	Peers  []port `json:"peers"`
	Engine string `json:"engine"`
	Groups int    `json:"groups"`
	Log    bool   `json:"log"`
	Lease  bool   `json:"lease"`
	// SmallLog keeps little log, and takes snapshots often.
	SmallLog bool `json:"small_log"`
	// Archive is the directory of continuous archiving, or empty.
	Archive string `json:"archive,omitempty"`
	// History is how long a store keeps old versions; 0 selects the default.
	History time.Duration `json:"history_ns,omitempty"`
	// CacheBytes is the size of Pebble's caches; 0 selects the default.
	CacheBytes int64 `json:"cache_bytes,omitempty"`
	// Hidden is where the member listens if a delay.Relay has its peer address.
	Hidden string `json:"hidden,omitempty"`
	// Serve enables the client port.
	Serve bool `json:"serve"`
	// TLS names the certificate files. It is nil without TLS.
	TLS *secure.Options `json:"tls,omitempty"`
	// configure, if set, changes the node's options. It is not passed to other processes.
	configure func(*node.Options)
}

// port holds a member's addresses.
type port struct {
	ID     string `json:"id"`
	Peer   string `json:"peer"`
	Client string `json:"client"`
}

// member is a node with its groups.
type member struct {
	spec   spec
	fs     *countingFS
	host   *kv.Host
	groups []group
}

// group is a replica, with its store unless it is a log.
type group struct {
	*node.Group
	store *kv.Store
}

// groupName returns the name of a group, by its number from 0.
func groupName(log bool, number int) string {
	kind := "kv"
	if log {
		kind = "log"
	}
	if number == 0 {
		return kind
	}
	return fmt.Sprintf("%s-%d", kind, number)
}

// openMember opens a node, its groups and its client port. It blocks while the logs are recovered.
func openMember(s spec) (m *member, err error) {
	m = &member{spec: s, fs: &countingFS{FS: fs.OS}}
	opts := kv.HostOptions{
		Node:   node.Options{Dir: s.Dir, ID: node.NodeID(s.ID), FS: m.fs, Logger: slog.New(slog.DiscardHandler)},
		Engine: kv.EngineKind(s.Engine), CacheBytes: s.CacheBytes,
	}
	if s.Archive != "" {
		opts.Archive.Storage = archive.Dir(s.Archive)
	}
	var ports server.PortOptions
	for _, p := range s.Peers {
		id := node.NodeID(p.ID)
		if len(s.Peers) > 1 {
			opts.Node.Peers = append(opts.Node.Peers, node.Peer{ID: id, Address: p.Peer})
		}
		ports.Members = append(ports.Members, server.Member{ID: id, Peer: p.Peer, Client: p.Client})
		if p.ID == s.ID {
			ports.Client = p.Client
		}
	}
	if s.configure != nil {
		s.configure(&opts.Node)
	}
	if s.Serve {
		opts.Frontends = []kv.Frontend{server.Frontend(ports)}
	}
	if s.TLS != nil {
		if opts.Node.TLS, err = secure.Load(*s.TLS); err != nil {
			return nil, err
		}
	}
	if s.Hidden != "" { // With Options.Listen, the node would advertise that address.
		opts.Node.Transport, err = transport.NewTCP(transport.TCPOptions{Address: s.Hidden, TLS: opts.Node.TLS})
		if err != nil {
			return nil, err
		}
	}
	for number := range s.Groups {
		opts.Groups = append(opts.Groups, s.group(number))
	}
	if m.host, err = kv.OpenHost(context.Background(), opts); err != nil {
		return nil, err
	}
	for _, g := range m.host.Groups() {
		if g.Err != nil {
			return nil, errors.Join(g.Err, m.close())
		}
		m.groups = append(m.groups, group{Group: g.Group, store: g.Store})
	}
	return m, nil
}

// group returns the options of the group with a number from 0 on.
func (s spec) group(number int) kv.GroupOptions {
	opts := kv.LogGroup(node.GroupID(number+1), groupName(s.Log, number))
	opts.Store, opts.KeepHistory = !s.Log, s.History
	if s.Lease {
		opts.Lease = lease
	}
	if s.SmallLog {
		opts.SegmentSize, opts.ImageEveryBytes, opts.KeepBytes = 1<<20, 4<<20, 1<<20
	}
	return opts
}

// close stops the member without a leadership transfer, which no measurement would include.
func (m *member) close() error {
	m.fs.gate.set(false)
	return m.host.Stop()
}

// ports reserves loopback ports for n members, until the cluster is closed.
func (c *cluster) ports(n int) ([]port, error) {
	r, err := testproc.Reserve(2 * n)
	if err != nil {
		return nil, fmt.Errorf("ours: %w", err)
	}
	c.reserved = append(c.reserved, r)
	var out []port
	for i := range n {
		out = append(out, port{
			ID:     fmt.Sprintf("n%d", i+1),
			Peer:   testproc.Loopback(r.First + 2*i),
			Client: testproc.Loopback(r.First + 2*i + 1),
		})
	}
	return out, nil
}
