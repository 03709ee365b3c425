package recovery

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// survivor is a stopped node's directory, as Run has found it.
type survivor struct {
	dir  string
	id   *datadir.Identity
	lock io.Closer // nil if the directory has no lock file
	// files shows the directory with its journal replayed, unless journalFault is set.
	files        fs.FS
	journalFault error
	groupDirs    []string
	// cluster is the cluster file. It is empty if clusterFault is set.
	cluster      *identity.File
	clusterFault error
	// replicas has more than one for a group only after an interrupted recovery.
	replicas map[raft.GroupID][]*survivingReplica
	// knows are the directories that its pins and configurations name, its own, and its cluster's ID.
	knows map[datadir.UUID]bool
}

// survivingReplica is the readable part of a survivor's replica.
type survivingReplica struct {
	survivor *survivor
	// staged: an interrupted recovery has built it.
	staged bool
	// log is nil if the group file is unreadable.
	log *ledger.Inspection
	// runs are in the order of the log. An intact log has one.
	runs    []*run
	damaged bool
	// snapshots is nil in a log-only group. readable caches the results of verifying them.
	snapshots *snapshot.Store
	readable  map[snapshot.Digest]bool
	// applied is the index of the stored state; 0 if there is none or it is unknown.
	applied raft.Index
}

// run is a sequence of intact entries: those after base, up to last.
type run struct {
	replica *survivingReplica
	base    raft.Base
	last    ledger.Tip
	// rooted: base is where the replica's log begins. After damage it is the first intact record
	// instead, and before is that record's PrevChecksum.
	rooted bool
	before *uint32
	// terms has the first entry of each term after base.
	terms []raft.EntryID
	// members is the last configuration in the replica's log up to last.
	members raft.Configuration
}

func newRun(x *survivingReplica, base raft.Base) *run {
	return &run{replica: x, base: base, last: rebuild.TipOf(base), members: base.Configuration}
}

// has reports whether an entry is the run's base or one of its entries.
func (r *run) has(id raft.EntryID) bool {
	if id.Index < r.base.ID.Index || id.Index > r.last.ID.Index {
		return false
	}
	term := r.base.ID.Term
	for _, first := range r.terms {
		if first.Index <= id.Index {
			term = first.Term
		}
	}
	return term == id.Term
}

func (s *survivor) holds(id raft.GroupID) bool {
	return slices.Contains(s.groupDirs, datadir.ReplicaName(id))
}

// isProvisional reports whether an interrupted recovery has written the entries of a term.
func (s *survivor) isProvisional(term raft.Term) bool {
	return s.id.RecoveringFrom != 0 && term >= s.id.RecoveringFrom
}

// logs returns the readable logs, in no particular order.
func (s *survivor) logs() (logs []*ledger.Inspection) {
	for _, x := range slices.Concat(slices.Collect(maps.Values(s.replicas))...) {
		if x.log != nil {
			logs = append(logs, x.log)
		}
	}
	return logs
}

func (s *survivor) highestTerm() raft.Term {
	term := max(s.id.Timeline, s.id.SupersededBy, s.id.RecoveringFrom)
	for _, log := range s.logs() {
		term = max(term, log.State.Term, log.Durable.Term)
	}
	return term
}

func (s *survivor) highestEngineEpoch() (epoch uint64) {
	for _, log := range s.logs() {
		epoch = max(epoch, uint64(log.EngineEpoch))
	}
	return epoch
}

func (r *recovery) unlock() (err error) {
	for _, s := range r.survivors {
		if s.lock != nil {
			err = errors.Join(err, s.lock.Close())
		}
	}
	return err
}

// survey locks and reads all survivors. It changes nothing.
func (r *recovery) survey(ctx context.Context) error {
	for i, dir := range append([]string{r.opts.Dir}, r.opts.Others...) {
		s := &survivor{dir: dir, replicas: map[raft.GroupID][]*survivingReplica{}}
		r.survivors = append(r.survivors, s)
		if err := s.open(r.opts.FS, i == 0 && !r.opts.DryRun); err != nil {
			return err
		}
	}
	if err := r.chooseParent(); err != nil {
		return err
	}
	if err := r.readCatalog(ctx); err != nil {
		return err
	}
	if err := r.mergeGroups(); err != nil {
		return err
	}
	for _, s := range r.survivors {
		if err := r.readReplicas(ctx, s); err != nil {
			return err
		}
		if err := r.readStates(ctx, s); err != nil {
			return err
		}
	}
	return r.checkRelated()
}

// open locks a survivor and reads its node file and journal. It needs write access only if the
// directory will be changed. fsys may be nil.
func (s *survivor) open(fsys fs.FS, willChange bool) (err error) {
	reading := cmp.Or(fsys, fs.ReadOnly)
	if _, err := reading.Stat(path.Join(s.dir, datadir.NodeFile)); err != nil {
		return fmt.Errorf("node: %s is not a node's directory: %w", s.dir, err)
	}
	if willChange {
		s.lock, err = datadir.LockStopped(cmp.Or(fsys, fs.OS), s.dir)
	} else if _, missing := reading.Stat(path.Join(s.dir, datadir.LockFile)); missing == nil {
		s.lock, err = datadir.LockStopped(reading, s.dir)
	}
	if err != nil {
		return err
	}
	if s.id, err = datadir.ReadIdentity(reading, s.dir); err != nil {
		return err
	}
	if s.id.Restoring {
		return datadir.InterruptedRestore(s.dir)
	}
	s.knows = map[datadir.UUID]bool{s.id.Directory: true}
	for _, pin := range s.id.Pins {
		s.knows[pin.Directory] = true
	}
	if err := s.readCluster(reading); err != nil {
		return err
	}
	if s.files, err = datadir.View(reading, s.dir); isDamage(err) {
		s.files, s.journalFault = reading, err
	} else if err != nil {
		return err
	}
	s.groupDirs, err = listIfThere(s.files, path.Join(s.dir, datadir.GroupsDir))
	return err
}

// isDamage reports whether an error is about the content of a file, or its absence. Any other
// error, such as a missing permission, may be temporary, and is no reason to give up data.
func isDamage(err error) bool {
	_, corrupt := errors.AsType[*ledger.CorruptionError](err)
	_, corruptSnapshot := errors.AsType[*snapshot.CorruptionError](err)
	passes := errors.Is(err, iofs.ErrPermission) || errors.Is(err, fs.ErrNoSpace)
	return !passes && (corrupt || corruptSnapshot || errors.Is(err, fs.ErrNotExist))
}

// checkPresent refuses a survivor whose disk has gone since it was opened. Its files would count as absent or
// damaged, and the recovery would give up entries that still exist.
func (r *recovery) checkPresent() error {
	for _, s := range r.survivors {
		if _, err := cmp.Or(r.opts.FS, fs.ReadOnly).Stat(path.Join(s.dir, datadir.NodeFile)); err != nil {
			return fmt.Errorf("node: %s has become unreachable: %w; nothing was changed", s.dir, err)
		}
	}
	return nil
}

func listIfThere(fsys fs.FS, dir string) ([]string, error) {
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("node: listing %s: %w", dir, err)
	}
	return names, nil
}

// checkRelated refuses survivors that have no member in common. Unrelated clusters often have the
// same name.
func (r *recovery) checkRelated() error {
	var apart []*survivor
	for _, s := range r.survivors {
		if s.highestTerm() > 0 {
			apart = append(apart, s)
		}
	}
	if len(apart) == 0 {
		return nil
	}
	first, known := apart[0], maps.Clone(apart[0].knows)
	for len(apart) > 0 {
		i := slices.IndexFunc(apart, func(s *survivor) bool {
			return slices.ContainsFunc(slices.Collect(maps.Keys(s.knows)), func(u datadir.UUID) bool { return known[u] })
		})
		if i < 0 {
			return fmt.Errorf("node: %s and %s have no member in common, so they belong to different clusters of one "+
				"name; nothing was changed", first.dir, apart[0].dir)
		}
		maps.Copy(known, apart[i].knows)
		apart = slices.Delete(apart, i, i+1)
	}
	return nil
}

func (r *recovery) readReplicas(ctx context.Context, s *survivor) error {
	if s.journalFault != nil {
		r.notef("%v", s.journalFault)
	}
	staged, err := listIfThere(s.files, path.Join(s.dir, datadir.StagingDir))
	if err != nil {
		return err
	}
	for _, g := range r.groups {
		var dirs []string
		if s.hasReplica(g) {
			dirs = append(dirs, datadir.Replica(s.dir, g.ID))
		}
		for _, name := range staged {
			if strings.HasPrefix(name, datadir.ReplicaName(g.ID)) && s.id.RecoveringFrom != 0 {
				dirs = append(dirs, path.Join(s.dir, datadir.StagingDir, name))
			}
		}
		for _, dir := range dirs {
			x := &survivingReplica{survivor: s, staged: dir != datadir.Replica(s.dir, g.ID)}
			if err := r.readReplica(ctx, x, g, dir); err != nil {
				return fmt.Errorf("node: reading %s: %w; nothing was changed", dir, err)
			}
			if !x.staged || !x.damaged { // otherwise it was being removed
				s.replicas[g.ID] = append(s.replicas[g.ID], x)
			}
		}
	}
	return nil
}

func (r *recovery) readReplica(ctx context.Context, x *survivingReplica, g datadir.Group, dir string) (err error) {
	s := x.survivor
	var faults []error
	if x.log, err = ledger.Inspect(s.files, dir); err != nil {
		faults = append(faults, err)
	} else if id := x.log.Identity; id.Cluster != s.id.Cluster || id.Group != g.ID || id.Directory != s.id.Directory {
		return fmt.Errorf("it holds group %d of node %s, which is not this directory's", id.Group, id.Node)
	} else if faults, err = x.readLog(ctx); err != nil {
		return err
	}
	for _, fault := range faults {
		if !isDamage(fault) {
			return fault
		}
	}
	if x.damaged = len(faults) > 0; x.damaged && !x.staged {
		r.notef("%v (%d faults in this log)", faults[0], len(faults))
	}
	if !g.Machine {
		return nil
	}
	id := snapshot.Identity{Cluster: s.id.Cluster, Group: g.ID, Incarnation: datadir.Incarnation}
	if x.snapshots, err = snapshot.View(s.files, datadir.Snapshots(dir), id); err != nil {
		return err
	}
	x.snapshots.SetCheckpointer(r.opts.Checkpointer)
	x.readable = map[snapshot.Digest]bool{}
	for _, fault := range x.snapshots.Problems() {
		if errors.Is(fault, iofs.ErrPermission) {
			return fault
		}
		r.notef("%v", fault)
	}
	return nil
}

// readLog finds the runs of a log.
func (x *survivingReplica) readLog(ctx context.Context) (faults []error, err error) {
	current := newRun(x, x.log.Base)
	current.rooted, x.runs = true, []*run{current}
	x.survivor.noteDirectories(current.members)
	format := x.log.Base.Format
	_, faults, err = x.log.Walk(func(rec ledger.Record) (err error) {
		if x.survivor.isProvisional(rec.ID.Term) {
			return nil
		}
		members := current.members
		switch rec.Kind {
		case raft.KindFormat:
			format = binary.LittleEndian.Uint32(rec.Body)
		case raft.KindConfig:
			members, err = raft.DecodeConfiguration(rec.Body)
			x.survivor.noteDirectories(members)
		}
		if rec.ID.Index != current.last.ID.Index+1 || rec.PrevChecksum != current.last.Checksum {
			current = newRun(x, raft.Base{ID: rec.ID, Position: rec.End(), Checksum: rec.Checksum, LogTime: rec.Time,
				Format: max(format, ledger.FormatInitial)})
			current.before, x.runs = new(rec.PrevChecksum), append(x.runs, current)
		} else if rec.ID.Term != current.last.ID.Term {
			current.terms = append(current.terms, rec.ID)
		}
		current.last = ledger.Tip{ID: rec.ID, End: rec.End(), Checksum: rec.Checksum, Time: rec.Time}
		current.members = members
		return cmp.Or(err, ctx.Err())
	})
	if err == nil && format > datadir.HighestFormat {
		err = fmt.Errorf("the log has entry format %d, and this program knows formats up to %d",
			format, datadir.HighestFormat)
	}
	return faults, err
}

// noteDirectories records the directories that a configuration names.
func (s *survivor) noteDirectories(c raft.Configuration) {
	for _, m := range c.Members {
		if m.Directory != [16]byte{} {
			s.knows[m.Directory] = true
		}
	}
}

// readStates reads the applied indexes of a survivor's stored states.
func (r *recovery) readStates(ctx context.Context, s *survivor) error {
	var replicas []*survivingReplica
	var places []statemachine.Place
	for _, g := range r.groups {
		if all := s.replicas[g.ID]; g.Machine && len(all) > 0 && all[0].log != nil && !all[0].staged {
			replicas = append(replicas, all[0])
			places = append(places, datadir.Place(datadir.Replica(s.dir, g.ID), g.ID, uint64(all[0].log.EngineEpoch)))
		}
	}
	if r.opts.Applied == nil || len(places) == 0 {
		return nil
	}
	applied, err := r.opts.Applied(ctx, s.dir, places)
	if err != nil || len(applied) != len(places) {
		r.notef("the stored state in %s is not used: %v", s.dir, err)
		return ctx.Err()
	}
	for i, x := range replicas {
		x.applied = applied[i]
	}
	return nil
}
