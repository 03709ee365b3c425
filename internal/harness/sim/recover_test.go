package sim

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

var recoverSeeds = flag.Uint64("recover-seeds", tier.Pick[uint64](1, 3), "how many seeds TestLostMajority runs")

var bothGroups = []string{kvGroup, logGroup}

// disaster is a cluster that loses its majority, or all nodes, and begins a new timeline. It checks that
//   - every acknowledged write that a survivor had flushed is kept, at its index;
//   - no write that the lost cluster made after the survivors stopped appears;
//   - terms and revisions continue above those of the lost cluster;
//   - old members are refused and stop for good, and new ones join under the old names.
type disaster struct {
	*members
	random *rand.Rand
	sent   int
	// acknowledged are the writes of the current timeline. kept must survive, and gone must not.
	acknowledged, kept, gone []ackedWrite
	// revision and term are the highest that any node has reached.
	revision model.Revision
	term     raft.Term
}

type ackedWrite struct {
	group      string
	id         raft.EntryID
	key, value []byte
}

func newDisaster(t *testing.T, seed uint64) *disaster {
	opts := powerOptions(seed, seed%2 == 0, nil)
	opts.AllowJoin, opts.Nodes = true, 3+2*int(seed/2%2)
	if seed%3 == 0 { // the logs stay whole, so new members replay the old configurations
		opts.Groups[kvAt].KeepBytes, opts.Groups[logAt].KeepBytes = 1<<30, 1<<30
	}
	d := &disaster{members: &members{Cluster: NewCluster(opts), t: t}, random: rand.New(rand.NewPCG(seed, 32))}
	for _, s := range d.servers {
		require.NoError(t, s.Start())
	}
	d.writeBoth(3)
	d.change(raft.MemberChange{Kind: raft.SetPriority, ID: "n1", Priority: 1}) // it names the directories
	d.change(raft.MemberChange{Kind: raft.SetPriority, ID: "n1", Priority: 0})
	return d
}

// submit sends a new write to a group's leader.
func (d *disaster) submit(group string) (ackedWrite, *request.Pending) {
	d.until("a leader", func() bool { return d.Leader(group) != nil })
	d.sent++
	w := ackedWrite{group: group, key: fmt.Appendf(nil, "key-%05d", d.sent)}
	w.value = bytes.Repeat(w.key, 20+150*(d.sent%3))
	body := w.value
	if group == kvGroup {
		body = kvmachine.AppendPut(nil, w.key, w.value)
	}
	p, err := d.Leader(group).node.Group(group).Append(context.Background(), replica.AppendOptions{Async: true}, body)
	if err != nil {
		d.Step()
		return w, nil
	}
	return w, p.Pending
}

// writeTo has n more writes acknowledged.
func (d *disaster) writeTo(group string, n int) {
	for end := len(d.acknowledged) + n; len(d.acknowledged) < end; {
		w, p := d.submit(group)
		lost := d.Now() + time.Second
		d.until("an answer", func() bool {
			if p == nil {
				return true
			}
			out, known, err := p.Poll()
			if w.id = (raft.EntryID{Index: out.Index, Term: out.Term}); known && err == nil {
				d.acknowledged = append(d.acknowledged, w)
			}
			return known || d.Now() > lost
		})
	}
}

func (d *disaster) writeBoth(n int) {
	d.writeTo(kvGroup, n)
	d.writeTo(logGroup, n)
}

// stop cuts a server's power, and notes what it has flushed.
func (d *disaster) stop(s *Server, survives bool) {
	for _, g := range s.node.Groups() {
		d.term = max(d.term, g.Role().Term)
	}
	d.revision = max(d.revision, s.node.Group(kvGroup).Machine().(*kvmachine.Machine).Revision())
	for _, w := range d.acknowledged {
		g := s.node.Group(w.group)
		term, err := g.Ledger().TermAt(w.id.Index)
		if survives && w.id.Index <= g.Synced() && (err != nil || term == w.id.Term) {
			d.kept = append(d.kept, w)
		}
	}
	s.PowerCut()
}

// loseMajority stops a minority, one after the other and in the middle of writes. The others go on, and
// hold an election, before they are lost.
func (d *disaster) loseMajority() (survivors, lost []*Server) {
	order := slices.Clone(d.servers)
	d.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	survivors, lost = order[:len(order)/2], order[len(order)/2:]
	for _, s := range survivors {
		d.writeTo(kvGroup, 1+d.random.IntN(45))
		d.writeTo(logGroup, 1+d.random.IntN(45))
		d.submit(kvGroup)
		d.submit(logGroup)
		for range d.random.IntN(40) {
			d.Step()
		}
		d.stop(s, true)
	}
	from := len(d.acknowledged)
	for range 3 {
		d.writeBoth(2)
		leader := d.leader()
		leader.Kill()
		require.NoError(d.t, leader.Start())
	}
	d.writeBoth(1)
	d.gone = append(d.gone, d.acknowledged[from:]...)
	for _, s := range lost {
		d.stop(s, false)
	}
	d.acknowledged = slices.Clone(d.kept)
	d.clock.now += time.Second
	return survivors, lost
}

func raiseRevision(_ node.HeldGroup, now, written time.Time) (nodemodel.FirstCommand, error) {
	floor, err := revisions.Floor(now, written, 0, 0)
	return nodemodel.FirstCommand{Format: kvmachine.FormatRaise, Body: kvmachine.AppendRaise(nil, floor)}, err
}

func copyTree(t *testing.T, from, to *disk.Disk, source, target string) {
	names, err := from.List(source)
	if err != nil {
		content, err := fs.ReadFile(from, source)
		require.NoError(t, err)
		require.NoError(t, fs.WriteFileAtomic(to, path.Dir(target), target, content))
		return
	}
	require.NoError(t, to.MkdirAll(target))
	for _, name := range names {
		copyTree(t, from, to, path.Join(source, name), path.Join(target, name))
	}
}

// recovery copies the other survivors' directories to the first one's disk, and returns the command
// that recovers it.
func (d *disaster) recovery(survivors []*Server) func() error {
	s := survivors[0]
	var others []string
	for _, other := range survivors[1:] {
		others = append(others, fmt.Sprintf("copies/%s-%d", other.id, d.sent))
		copyTree(d.t, other.disk, s.disk, "data", others[len(others)-1])
	}
	applied := func(_ context.Context, dir string, places []statemachine.Place) ([]raft.Index, error) {
		if dir != "data" {
			return nil, errors.New("the engines were not copied")
		}
		m, err := s.machines[1].factory.Open(places[0])
		require.NoError(d.t, err)
		return []raft.Index{m.Applied()}, m.Close()
	}
	return func() error {
		_, err := controller.Recover(context.Background(), controller.RecoverOptions{
			Dir: "data", Others: others, FS: s.disk, Clock: &d.clock, Begin: raiseRevision, Applied: applied})
		return err
	}
}

// interrupt runs a command on a server and cuts the power at its n-th operation. It reports whether the
// command ended first. A directory that the command has half changed must not open.
func (d *disaster) interrupt(s *Server, command func() error, n int) (finished bool) {
	before, _ := node.ReadIdentity(s.disk, "data")
	s.disk.CrashAt(s.disk.Ops() + n)
	err := command()
	if finished = !s.disk.Crashed(); finished {
		require.NoError(d.t, err, "seed %d", d.opts.Seed)
	}
	if d.random.IntN(4) == 0 && !finished {
		s.Kill()
	} else {
		s.PowerCut()
	}
	d.clock.now += time.Millisecond
	if id, err := node.ReadIdentity(s.disk, "data"); err == nil && !finished {
		probe, err := instance.Open(config.Options{Dir: "data", ID: s.id, FS: s.disk.Clone(), Manual: true, Owners: 1,
			Logger: d.opts.Logger})
		if err == nil && (before == nil || id.Timeline != before.Timeline) {
			return probe.Close() == nil // only the last sync was missing
		}
		if err == nil {
			for _, g := range []int{kvAt, logAt} {
				in, err := ledger.Inspect(s.disk, groupDir(g))
				require.NoError(d.t, err)
				require.LessOrEqual(d.t, in.State.Term, d.term+1, "seed %d: a half recovered node opens", d.opts.Seed)
			}
		}
	}
	return finished
}

// beginTimeline starts the first node of a timeline, and checks what it has.
func (d *disaster) beginTimeline(s *Server) {
	require.NoError(d.t, s.Start())
	for _, name := range bothGroups {
		g := s.node.Group(name)
		d.until("the new leader", func() bool { return g.Role().Ready })
		require.Greater(d.t, s.node.Timeline(), d.term, "seed %d: terms go back", d.opts.Seed)
		require.Greater(d.t, g.Role().Term, s.node.Timeline())
	}
	revision := s.node.Group(kvGroup).Machine().(*kvmachine.Machine).Revision()
	require.Greater(d.t, revision, d.revision, "seed %d: revisions go back", d.opts.Seed)
	d.checkWrites(s, d.kept)
}

func (d *disaster) checkWrites(s *Server, present []ackedWrite) {
	machine, log := s.node.Group(kvGroup).Machine().(*kvmachine.Machine), s.node.Group(logGroup).Ledger()
	has := func(w ackedWrite) bool {
		if w.group == kvGroup {
			got, err := machine.Get(w.key, 0)
			return err == nil && bytes.Equal(got.Item.Value, w.value)
		}
		rec, err := log.Record(w.id.Index)
		return err == nil && rec.ID == w.id && bytes.Equal(rec.Body, w.value)
	}
	for _, w := range present {
		trimmed := w.group == logGroup && w.id.Index <= log.BaseID().Index
		require.True(d.t, trimmed || has(w), "seed %d: %s has lost %s of %s at %v", d.opts.Seed, s.id, w.key, w.group, w.id)
	}
	for _, w := range d.gone {
		require.False(d.t, has(w), "seed %d: %s has %s of the lost timeline", d.opts.Seed, s.id, w.key)
	}
}

// oldMembersReturn starts the old members, which are a majority. Each must stop, and not start again.
func (d *disaster) oldMembersReturn(old []*Server) {
	for _, s := range old {
		require.NoError(d.t, s.Start())
	}
	for end := d.Now() + 2*time.Second; d.Now() < end; {
		d.Step()
	}
	for _, s := range old {
		for _, g := range s.node.Groups() {
			require.ErrorIs(d.t, g.Role().Err, node.ErrSuperseded, "seed %d: %s", d.opts.Seed, s.id)
		}
		s.PowerCut()
		require.ErrorIs(d.t, s.Start(), node.ErrSuperseded, "seed %d: %s", d.opts.Seed, s.id)
		s.Err = nil
	}
}

// regrow has the other servers join under their old names, with power cuts, and compares the replicas.
func (d *disaster) regrow(first *Server) {
	for _, s := range d.servers {
		if s != first {
			s.Wipe()
			s.joins, s.seeds = true, []string{first.Address()}
			require.NoError(d.t, s.Start())
			d.runFor(time.Duration(d.random.IntN(400)) * time.Millisecond)
			s.PowerCut()
			require.NoError(d.t, s.Start())
			d.writeBoth(1)
		}
	}
	d.until("all nodes to join", func() bool {
		return !slices.ContainsFunc(d.servers, func(s *Server) bool { return s.node.Joining() != nil })
	})
	scenario := NewScenario(d.Cluster)
	require.NoError(d.t, scenario.Converge())
	require.NoError(d.t, scenario.Check())
	for _, s := range d.servers {
		require.Equal(d.t, first.node.Timeline(), s.node.Timeline())
		d.checkWrites(s, d.acknowledged)
	}
}

// TestLostMajority loses a majority twice, so that the second recovery follows a recovered cluster.
func TestLostMajority(t *testing.T) {
	for seed := uint64(1); seed <= *recoverSeeds; seed++ {
		d := newDisaster(t, seed)
		for range 2 {
			survivors, lost := d.loseMajority()
			command := d.recovery(survivors)
			for n := 1 + d.random.IntN(60); !d.interrupt(survivors[0], command, n); {
				n += d.random.IntN(120)
			}
			d.beginTimeline(survivors[0])
			d.oldMembersReturn(append(lost, survivors[1:]...))
			d.regrow(survivors[0])
		}
	}
}

// atEveryStep interrupts a command at each of its operations, repeats it, and checks the node.
// The default tier takes every fifth operation.
func (d *disaster) atEveryStep(s *Server, command func() error) {
	start := s.disk.Clone()
	before := s.disk.Ops()
	require.NoError(d.t, command())
	steps := s.disk.Ops() - before
	d.t.Logf("%d steps", steps)
	for n := 1; n <= steps; n += tier.Pick(5, 1) {
		s.disk = start.Clone()
		s.newMachines()
		if !d.interrupt(s, command, n) {
			require.NoError(d.t, command(), "after a crash at operation %d", n)
		}
		d.beginTimeline(s)
		s.PowerCut()
	}
}

// A crash at any step of a recovery loses nothing, whether a replica is kept or replaced.
func TestRecoveryCrashesAtEveryStep(t *testing.T) {
	d := newDisaster(t, 7)
	d.writeBoth(35)
	own, other := d.servers[0], d.servers[1]
	d.runFor(100 * time.Millisecond)
	d.stop(own, true)
	d.writeTo(kvGroup, 5)
	d.runFor(100 * time.Millisecond)
	d.stop(other, true)
	for _, s := range d.servers[2:] {
		d.stop(s, false)
	}
	d.atEveryStep(own, d.recovery([]*Server{own, other}))
}

// listedChunks is a statemachine.ChunkSource.
type listedChunks [][]byte

func (l *listedChunks) Next() ([]byte, error) {
	if len(*l) == 0 {
		return nil, io.EOF
	}
	chunk := (*l)[0]
	*l = (*l)[1:]
	return chunk, nil
}

// backUp returns a function that yields a stopped server's replica of a group.
func (d *disaster) backUp(s *Server, at int) func() node.ReplicaData {
	files, err := instance.View(s.disk, "data")
	require.NoError(d.t, err)
	id, err := node.ReadIdentity(files, "data")
	require.NoError(d.t, err)
	in, err := ledger.Inspect(files, groupDir(at))
	require.NoError(d.t, err)
	var records, chunks listedChunks
	_, faults, err := in.Walk(func(r ledger.Record) error {
		records = append(records, bytes.Clone(r.Raw))
		return nil
	})
	require.NoError(d.t, errors.Join(append(faults, err)...))
	store, err := snapshot.View(files, groupDir(at)+"/images",
		snapshot.Identity{Cluster: id.Cluster, Group: in.Identity.Group, Incarnation: 1})
	require.NoError(d.t, err)
	meta, hasSnapshot := store.Newest()
	for n := range meta.Chunks {
		reader, err := store.Open(meta)
		require.NoError(d.t, err)
		chunk, err := reader.Chunk(n)
		require.NoError(d.t, errors.Join(err, reader.Close()))
		chunks = append(chunks, chunk.Data)
	}
	return func() node.ReplicaData {
		data := node.ReplicaData{Group: id.Groups[at], Base: in.Base, Records: new(records)}
		if hasSnapshot {
			data.Snapshot, data.SnapshotAt = new(chunks), meta.Base.ID
		}
		return data
	}
}

// restoration returns the command that restores a copy of one server's data onto another.
func (d *disaster) restoration(from, onto *Server) func() error {
	store, log := d.backUp(from, kvAt), d.backUp(from, logAt)
	onto.Wipe()
	return func() error {
		_, err := node.Restore(context.Background(), node.RestoreOptions{Dir: "data", ID: onto.id, FS: onto.disk,
			Clock: &d.clock, Begin: raiseRevision, Replicas: []node.ReplicaData{store(), log()}})
		return err
	}
}

// Two restores of one backup don't repeat terms or revisions.
func TestRestoreTwice(t *testing.T) {
	for seed := uint64(4); seed <= 5; seed++ {
		d := newDisaster(t, seed)
		survivors, lost := d.loseMajority()
		command, backedUp := d.restoration(survivors[0], lost[0]), slices.Clone(d.kept)
		for range 2 {
			require.NoError(t, command())
			d.beginTimeline(lost[0])
			d.regrow(lost[0])
			d.gone = append(d.gone, d.acknowledged[len(backedUp):]...)
			for _, s := range d.servers {
				d.stop(s, false)
				s.Empty()
			}
			d.acknowledged = slices.Clone(backedUp)
			d.clock.now += time.Second
		}
	}
}

func TestRestoreCrashesAtEveryStep(t *testing.T) {
	d := newDisaster(t, 1)
	survivors, lost := d.loseMajority()
	d.atEveryStep(lost[0], d.restoration(survivors[0], lost[0]))
}
