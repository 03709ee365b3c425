package replacements

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	serviceName = "orders.internal:7412"
	stagingName = "staging.internal:7412"

	firstSecret  = "q3Zr8LkP0vXw5TbN7yHc2JdM9sFg4AeU6iRo1KxVtBE="
	secondSecret = "Wm7Dp2YhG9cQ4nLs0ZuK5fTa8RvJ3xEb6OiC1HgNyMA="

	dataDir     = "data"
	segmentSize = 1 << 16
)

// side is the replicas of one deployment, which have identical options.
type side struct {
	name, seed, secret, clusterID string
	// neverRestores turns RestoreIfEmpty off.
	neverRestores bool

	// readTime is how long each read of the archive takes, in nanoseconds.
	readTime atomic.Int64
	// refusedFiles, if set, is in the names of the files that the side can't write.
	refusedFiles atomic.Pointer[string]

	cutFromArchive atomic.Bool
	archiveFull    atomic.Bool
	archiveWrites  atomic.Int64
	// restoring is set once a replica has read the data of a backup.
	restoring atomic.Bool
}

// replica is one process of the service.
type replica struct {
	side          *side
	name, address string
	disk          *disk.Disk
	dns           *dnsCache
	lookups       lookupCache
	// bucket, if set, replaces the run's archive.
	bucket *bucket
	// archiveResolvedAt is when the lookup of the archive's host ends. Requests wait for that.
	archiveResolvedAt time.Time
	// firstStart is when the first process started on its disk, or the time to which an operator has restored the disk.
	firstStart time.Time
	// store is what Open has returned. The service never asks for another.
	store                    *kv.Store
	closing, stopped, killed atomic.Bool
}

// newSide returns empty replicas that have yet to start.
func (r *run) newSide(name, seed, secret string, count int) (replicas []*replica) {
	s := &side{name: name, seed: seed, secret: secret}
	if r.bucket != nil && seed == serviceName && r.oneIn(2) {
		s.clusterID = r.firstCluster
	}
	for i := range count {
		replicas = append(replicas, r.newReplica(s, fmt.Sprint(name, i+1), disk.New(r.random.Uint64())))
	}
	return replicas
}

func (r *run) newReplica(s *side, name string, d *disk.Disk) *replica {
	p := &replica{side: s, name: name, address: r.freeAddress(), disk: d, lookups: lookupCache{}}
	p.dns = &dnsCache{network: r.network, ttl: pick(r, r.dnsTTL, r.dnsTTL, r.upTo(r.dnsTTL))}
	if r.firstCluster != "" && r.oneIn(8) { // The host has looked the name up before.
		_, _ = p.dns.Resolve(r.t.Context(), s.seed)
	}
	r.replicas = append(r.replicas, p)
	return p
}

func (r *run) isFree(address string) bool {
	return !slices.ContainsFunc(r.replicas, func(p *replica) bool { return p.address == address && !p.stopped.Load() })
}

func (r *run) freeAddress() string {
	for _, i := range r.random.Perm(len(r.replicas)) {
		if address := r.replicas[i].address; r.reusesAddresses && r.isFree(address) {
			return address
		}
	}
	return fmt.Sprintf("192.0.2.%d:7412", len(r.replicas)+1)
}

// withDisksOf returns replicas that have yet to start, with the disks of stopped ones.
func (r *run) withDisksOf(stopped []*replica) (replicas []*replica) {
	moves := r.oneIn(3)
	for _, p := range stopped {
		next := r.newReplica(p.side, p.name, p.disk.Crash(disk.Cut{}))
		next.firstStart = p.firstStart
		if !moves && r.isFree(p.address) {
			next.address = p.address
		}
		replicas = append(replicas, next)
	}
	return replicas
}

// deploy switches the replicas' seed name to them, and starts them.
func (r *run) deploy(replicas []*replica) {
	r.network.publish(replicas[0].side.seed, replicas)
	r.start(replicas)
}

func (r *run) start(replicas []*replica) {
	gap := pick(r, 0, 0, 500*time.Millisecond)
	for _, p := range replicas {
		time.Sleep(r.upTo(gap))
		if err := r.open(p); err != nil {
			r.fatalf(noService, "%s does not open: %v", p.name, err)
		}
	}
}

func (r *run) open(p *replica) error {
	r.logf("%s starts at %s (DNS cache %v, ClusterID %q)", p.name, p.address, p.dns.ttl, p.side.clusterID)
	if p.firstStart.IsZero() {
		p.firstStart = time.Now()
	}
	store, err := kv.Open(r.options(p))
	if err != nil {
		return err
	}
	p.store = store
	r.services.Go(func() { r.serve(p) })
	r.services.Go(func() { r.readLocally(p) })
	return nil
}

func (r *run) options(p *replica) kv.Options {
	opts := kv.Options{
		Dir: dataDir, ClusterID: p.side.clusterID, MemoryLimit: -1, Logger: slog.New(slog.DiscardHandler),
		NodeOptions: node.Options(config.Options{
			FS: p.disk, Clock: virtualClock{time.Now()}, Owners: 1, Seed: r.random.Uint64(),
			TickInterval: 200 * time.Millisecond, HeartbeatInterval: 330 * time.Millisecond,
			ElectionTimeout: time.Second, ScrubBytesPerSecond: -1,
		}.Settings),
		GroupOptions: node.GroupOptions(config.GroupOptions{SegmentSize: segmentSize}.GroupSettings),
	}
	if !r.peerless {
		peers, err := r.network.newTransport(p)
		if err != nil {
			r.t.Fatal(err)
		}
		opts.NodeOptions.Transport = peers
		opts.Seeds = []string{p.side.seed}
		opts.Voters = r.size
		opts.Secret = p.side.secret
		opts.AllowJoin = true // The network checks the secret.
	}
	if r.trims {
		opts.GroupOptions.ImageEveryBytes = segmentSize
		opts.GroupOptions.KeepBytes = 1
	}
	if r.archives {
		opts.Archive = r.backups
		opts.Archive.Storage = storage{cmp.Or(p.bucket, r.bucket), p}
		opts.Archive.RestoreIfEmpty = !p.side.neverRestores
	}
	if *nodeLogs {
		opts.Logger = slog.New(slog.NewTextHandler(r.t.Output(), nil)).With("replica", p.name)
	}
	return opts
}

// serve takes orders while the replica is ready, or all the time if the writers are eager.
func (r *run) serve(p *replica) {
	for ; !p.stopped.Load(); time.Sleep(2 * time.Second) {
		if (r.isReady(p) || r.eager) && !r.idle.Load() {
			_ = r.order(p) // Only acknowledged orders are checked.
		}
	}
}

// close stops replicas cleanly, at about the same time. It returns the errors of Close.
func (r *run) close(replicas []*replica) error { return r.closeWithin(replicas, closeTime) }

func (r *run) closeWithin(replicas []*replica, bound time.Duration) error {
	if r.bucket != nil { // Close finishes an overdue copy.
		bound += time.Duration(r.bucket.snapshotTime.Load())
	}
	began := time.Now()
	spread := pick(r, 0, 50*time.Millisecond, 2*time.Second)
	var closing sync.WaitGroup
	errs := make([]error, len(replicas))
	for i, p := range replicas {
		wait := r.upTo(spread)
		closing.Go(func() {
			time.Sleep(wait)
			r.logf("%s closes", p.name)
			p.closing.Store(true)
			errs[i] = p.store.Close()
			r.logf("%s: Close returns %v", p.name, errs[i])
			if took := time.Since(began) - wait; took > bound {
				r.failf(lateClose, "%s after %v, expected %v", p.name, took, bound)
			}
			p.stopped.Store(true)
		})
	}
	closing.Wait()
	r.stopWasClean = !r.bucket.failedSince(began)
	return errors.Join(errs...)
}

// kill cuts the power of replicas, at the same time.
func (r *run) kill(replicas []*replica) {
	for _, p := range replicas {
		p.killed.Store(true)
		p.disk.Halt()
	}
	for _, p := range replicas {
		if p.store != nil && !p.stopped.Load() {
			r.logf("%s is killed", p.name)
			p.stopped.Store(true)
			_ = p.store.Host().Stop() // It fails, as the disk has no power.
		}
	}
	r.stopWasClean = false
}

// cluster returns the ID of the replica's cluster, or "".
func (p *replica) cluster() string {
	if lineage := p.store.Host().Node().Lineage(); len(lineage) > 0 {
		return lineage[0]
	}
	return ""
}

func (p *replica) votes() bool {
	n := p.store.Host().Node()
	return slices.ContainsFunc(n.Cluster().Nodes, func(m node.ClusterNode) bool { return m.ID == n.ID() && m.Voter })
}

// describe returns what an operator can learn from the replica.
func (p *replica) describe() string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	h := p.store.Host()
	return fmt.Sprintf("%s of %q: Ready: %v; WaitJoined: %v; Problems: %v",
		p.name, p.cluster(), h.Ready(), h.WaitJoined(ctx), h.Problems())
}

// virtualClock follows package time. A node's default clock also reads the system's.
type virtualClock struct{ began time.Time }

func (c virtualClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Since(c.began)) }
func (virtualClock) Wall() int64                 { return time.Now().UnixNano() }
