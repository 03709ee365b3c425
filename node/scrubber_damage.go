package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// maxDamagedPlaces bounds what is counted and reported for one scope in one pass.
const maxDamagedPlaces = 1024

// damageTable holds the damaged places that the scrubber or any other read has found. A place stays
// until it is repaired, or a whole pass has gone by without finding it. Any goroutine.
type damageTable struct {
	mu sync.Mutex
	// places records, for each scope and place, whether it was found since the last pass began.
	places map[scrubScope]map[string]bool
	// unreported is for the scrubber's loop to log.
	unreported []damageReport
}

type damageReport struct {
	scope scrubScope
	err   error
}

// placeOf names the place of a fault, so that it counts once however often it is read.
func placeOf(err error) string {
	if corrupt := (*ledger.CorruptionError)(nil); errors.As(err, &corrupt) {
		return fmt.Sprintf("%s at %d", corrupt.Path, corrupt.Offset)
	}
	return err.Error()
}

// note counts a fault, and queues a report if this pass has not had one for its place.
func (d *damageTable) note(scope scrubScope, err error) {
	place := placeOf(err)
	d.mu.Lock()
	defer d.mu.Unlock()
	found, known := d.places[scope][place]
	if found || (!known && len(d.places[scope]) >= maxDamagedPlaces) {
		return
	}
	if d.places == nil {
		d.places = map[scrubScope]map[string]bool{}
	}
	if d.places[scope] == nil {
		d.places[scope] = map[string]bool{}
	}
	d.places[scope][place] = true
	d.unreported = append(d.unreported, damageReport{scope, err})
}

// forget removes the repaired places, whose names have a prefix.
func (d *damageTable) forget(scope scrubScope, prefix string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.places[scope], func(place string, _ bool) bool { return strings.HasPrefix(place, prefix) })
}

func (d *damageTable) beginPass(scope scrubScope) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for place := range d.places[scope] {
		d.places[scope][place] = false
	}
}

func (d *damageTable) endPass(scope scrubScope) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.places[scope], func(_ string, found bool) bool { return !found })
}

// damagedPlaces counts the known damage in the files on which the replica depends. Any goroutine.
func (r *replica) damagedPlaces() (n int) {
	var snapshots []error
	if store := r.snapshots.store; store != nil {
		snapshots = store.Damaged()
	}
	d := &r.node.scrubber.damage
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, scope := range scopesOf(&r.opts) {
		n += len(d.places[scope])
	}
	for _, err := range snapshots {
		if _, counted := d.places[r.opts.ID][placeOf(err)]; !counted {
			n++
		}
	}
	if errors.Is(r.roles.load().Err, statemachine.ErrDamaged) {
		n = max(n, 1)
	}
	return n
}

// logDamage counts the damage that reads of a replica's log hit; it is a ledger.DamageObserver.
type logDamage struct{ r *replica }

func (l logDamage) Damaged(err error) {
	if l.r.closing.requested.Load() {
		return
	}
	s := l.r.node.scrubber
	s.damage.note(l.r.opts.ID, err)
	s.loop.notify()
}

// reportDamage logs the faults that were noted, and for each replica that they affect calls
// the hook and begins a repair. Scrubber.
func (s *scrubber) reportDamage() {
	s.damage.mu.Lock()
	reports := s.damage.unreported
	s.damage.unreported = nil
	s.damage.mu.Unlock()
	for _, d := range reports {
		log := s.node.opts.Logger
		for _, r := range s.node.replicas() {
			if r.closing.requested.Load() {
				continue
			}
			if d.scope == r.opts.ID {
				log = r.log
				s.node.provisioner.work.add(r) // it writes a damaged sidecar again
			}
			if !slices.Contains(scopesOf(&r.opts), d.scope) {
				continue
			}
			if h := s.node.hooksOf(r.opts.ID).Damaged; h != nil {
				h(r.opts.ID, r.opts.Name, d.err)
			}
			r.repairDamage(d.err)
		}
		log.Error(`a file is damaged or missing; see "A file is damaged" in docs/operations/recovery.md`, "err", d.err)
		if d.scope == nil {
			s.node.snapshots.repairs.repairOwnFile(d.err)
		}
	}
}
