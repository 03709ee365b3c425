package clusters

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/node"
)

// diskCopy is an earlier state of a host's disk.
type diskCopy struct {
	disk      *disk.Disk
	directory node.UUID
	// alone: the cluster had no other node yet.
	alone bool
	// joining: the node had yet to finish its join.
	joining bool
}

// victim lets the cluster converge, and returns a suitable member without which all groups have a majority.
// The catalog has the voters of the first group.
func (w *world) victim(suits func(*host) bool) *host {
	w.settle()
	return pick(w.random, filter(w.main.members(), func(h *host) bool {
		return suits(h) && !slices.ContainsFunc(w.main.liveGroups(), func(g *group) bool {
			return g.committed.Configuration.IsVoter(h.id) && len(g.committed.Configuration.Voters()) < 3
		})
	}))
}

func (h *host) startsAlone() bool { return len(h.settings.Peers) == 1 }

func (w *world) wipeAny() bool {
	return w.wipe(w.victim(func(h *host) bool { return !h.startsAlone() }))
}

func (w *world) wipeFounder() bool {
	return w.wipe(w.victim(func(h *host) bool { return h.founder && h.id == h.settings.ID }))
}

func (w *world) wipe(h *host) bool {
	if h == nil {
		return false
	}
	w.tracef("%v is wiped", h)
	h.emptyDisk()
	if h.startsAlone() {
		w.awaitStop(h)
		return true
	}
	h.settings.Rejoin = w.awaitsUpgrade || w.oneIn(2)
	if len(w.main.hosts) > 3 || h.settings.Peers == nil {
		h.setSeeds()
	}
	return true
}

func (h *host) emptyDisk() {
	h.replaceDisk(disk.New(h.world.random.Uint64()))
	for _, g := range h.cluster.groups {
		h.lost[g] = g.last
	}
}

// removeCatalog durably removes the cluster's ID and catalog from a disk that no node uses.
func removeCatalog(d *disk.Disk) {
	d.SetCapacity(0)
	if err := errors.Join(d.RemoveAll("data/CLUSTER"), d.RemoveAll("data/catalog"), d.SyncDir("data")); err != nil {
		violate("removing the catalog: %v", err)
	}
}

func (h *host) replaceDisk(d *disk.Disk) {
	h.stop(true)
	h.disk = d
	h.disk.SetCapacity(0)
	h.boundTo = ""
	h.copied = nil
	clear(h.readers)
	h.world.fragile = true
}

// awaitStop requires that a lone founder which has forgotten its cluster stops. The operator then does what
// the error says.
func (w *world) awaitStop(h *host) {
	h.stray = true
	if !w.calm && w.oneIn(2) {
		w.separate(h, framesHeld, w.network.Hold, w.network.Release)
	}
	w.await("split", func() error { return need(h.stopped, "%v serves a second cluster", h) })
	w.reached[founderStopped]++
	h.stray = false
	h.settings.Peers = nil
	w.wipe(h)
}

// copyDisks copies the disks of the running members. It leaves out one that is a group's only voter in a larger
// cluster: after a rollback, it would commit writes before any node could tell it.
func (w *world) copyDisks() bool {
	alone := len(w.main.hosts) == 1
	for _, h := range filter(w.main.members(), (*host).up) {
		decides := slices.ContainsFunc(w.main.groups, func(g *group) bool {
			r := h.replica(g)
			if r == nil {
				_, err := h.disk.List(g.directory())
				return err == nil
			}
			durable, err := r.Ledger().BaseAt(r.Synced())
			return err != nil || g.replicas == 1 || slices.Equal(durable.Configuration.Voters(), []node.NodeID{h.id})
		})
		decidesCatalog := h.startsAlone() && len(h.node.Cluster().Catalog.Voters()) < 3
		if !h.rolledBack && (alone || (!decides && !decidesCatalog)) {
			copied := h.disk.Crash(disk.Cut{Seed: w.random.Uint64()})
			h.copied = &diskCopy{copied, h.node.Directory(), alone, h.node.Joining() != nil}
		}
	}
	return true
}

func (w *world) rollBack() bool {
	h := w.victim(func(h *host) bool { return h.copied != nil })
	if h == nil {
		return false
	}
	c, old := w.main, h.copied
	for _, x := range c.with(outside) {
		x.switchOff() // It can't tell that the copy is outdated.
	}
	w.await("the peers record no progress", func() error {
		unaware := filter(c.members(), func(x *host) bool {
			return slices.Compare(durableMark(x.disk, old.directory), durableMark(old.disk, old.directory)) <= 0
		})
		return need(len(unaware) == 0, "%v know no later mark of %v", unaware, h)
	})
	switch {
	case old.alone:
		h.resetToCopy()
		w.awaitStop(h)
	case w.oneIn(2):
		h.resetToCopy()
	default:
		w.resetBesideLaggards(h)
	}
	return true
}

// resetToCopy resets the disk. Sometimes the node first runs with the settings of the copy's time.
func (h *host) resetToCopy() {
	w, c, old := h.world, h.cluster, h.copied
	lacks := func(dir string) bool {
		_, errThen := old.disk.List(dir)
		_, errNow := h.disk.List(dir)
		return errThen != nil && errNow == nil
	}
	if lacks("data/catalog") {
		w.reached[copyLacksCatalog]++
	}
	later := filter(c.liveGroups(), func(g *group) bool { return lacks(g.directory()) })
	w.reached[copyLacksGroup] += len(later)
	h.noteRareRollback(lacks("data/catalog") && len(later) > 0)
	w.tracef("%v is rolled back", h)
	h.replaceDisk(old.disk)
	h.rolledBack = true
	// A candidate's vote for itself binds it only if it has won: no peer need have seen that term.
	maps.DeleteFunc(c.votes, func(b ballot, choice node.NodeID) bool {
		return b.voter == h.id && choice == h.id && c.votes[ballot{group: b.group, term: b.term}] != h.id
	})
	if len(later) > 0 && !old.alone && w.oneIn(2) {
		h.omitted = later
		w.sleep(4 * electionTimeout)
		h.omitted = nil
		h.stop(false)
	}
}

// noteRareRollback counts the rare situations that a reset to the host's copy is about to cause.
func (h *host) noteRareRollback(lacksCatalogAndGroup bool) {
	reached := h.world.reached
	then, err := admission.ReadIdentity(h.copied.disk, "data")
	if err != nil {
		violate("the copy of %v has no identity: %w", h, err)
	}
	switch {
	case lacksCatalogAndGroup && then.Joined:
		reached[joinerLacksBoth]++
	case lacksCatalogAndGroup && !h.copied.alone:
		reached[founderLacksBoth]++
	}
	demoted := slices.ContainsFunc(h.cluster.liveGroups(), func(g *group) bool { return g.exceptions[h] == learner })
	if demoted && h.copied.joining {
		reached[demotedWasJoining]++
	}
}

// resetBesideLaggards is the worst case of a rollback: some voters miss the latest writes, and then only those
// run beside h.
func (w *world) resetBesideLaggards(h *host) {
	others := filter(w.main.with(voter), func(x *host) bool { return x != h })
	without := func(hosts []*host, then func()) {
		for _, x := range hosts {
			x.switchOff()
		}
		w.sleep(7 * electionTimeout)
		then()
		for _, x := range hosts {
			x.off = false
		}
	}
	without(others[:len(others)/2], h.resetToCopy)
	without(others[len(others)/2:], func() {})
}

// durableMark returns the run and step of a directory's latest mark in a disk's runs files, or nil.
func durableMark(d *disk.Disk, directory node.UUID) (latest []uint64) {
	for _, name := range []string{"data/RUNS", "data/RUNS2"} {
		raw, _ := fs.ReadFile(d.Crash(disk.Cut{Keep: disk.Nothing, Only: name}), name) // No file has no marks.
		at := bytes.LastIndex(raw, directory[:])
		if at < 0 || isTorn(raw) {
			continue
		}
		mark := []uint64{binary.LittleEndian.Uint64(raw[at+16:]), binary.LittleEndian.Uint64(raw[at+32:])}
		if slices.Compare(mark, latest) > 0 {
			latest = mark
		}
	}
	return latest
}

// isTorn reports whether a runs file fails its checksum, as one of the two may after a power cut.
func isTorn(raw []byte) bool {
	body, sum := raw[:len(raw)-4], raw[len(raw)-4:]
	return crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) != binary.LittleEndian.Uint32(sum)
}
