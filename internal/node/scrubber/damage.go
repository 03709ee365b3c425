package scrubber

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/ledgerkv/ledgerkv/ledger"
)

// maxDamagedPlaces bounds what is counted and reported for one scope in one pass.
const maxDamagedPlaces = 1024

// damageTable holds the damaged places that the scrubber or any other read has found. A place stays
// until it is repaired, or a whole pass has gone by without finding it. Any goroutine.
type damageTable struct {
	mu sync.Mutex
	// places records, for each scope and place, whether it was found since the last pass began.
	places map[Scope]map[string]bool
	// unreported is for the scrubber's loop to log.
	unreported []damageReport
}

type damageReport struct {
	scope Scope
	err   error
}

// PlaceOf names the place of a fault, so that it counts once however often it is read.
func PlaceOf(err error) string {
	if corrupt := (*ledger.CorruptionError)(nil); errors.As(err, &corrupt) {
		return fmt.Sprintf("%s at %d", corrupt.Path, corrupt.Offset)
	}
	return err.Error()
}

// Note counts a fault, and queues a report if this pass has not had one for its place.
func (d *damageTable) Note(scope Scope, err error) {
	place := PlaceOf(err)
	d.mu.Lock()
	defer d.mu.Unlock()
	found, known := d.places[scope][place]
	if found || (!known && len(d.places[scope]) >= maxDamagedPlaces) {
		return
	}
	if d.places == nil {
		d.places = map[Scope]map[string]bool{}
	}
	if d.places[scope] == nil {
		d.places[scope] = map[string]bool{}
	}
	d.places[scope][place] = true
	d.unreported = append(d.unreported, damageReport{scope, err})
}

// Forget removes the repaired places, whose names have a prefix.
func (d *damageTable) Forget(scope Scope, prefix string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.places[scope], func(place string, _ bool) bool { return strings.HasPrefix(place, prefix) })
}

func (d *damageTable) beginPass(scope Scope) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for place := range d.places[scope] {
		d.places[scope][place] = false
	}
}

func (d *damageTable) endPass(scope Scope) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.places[scope], func(_ string, found bool) bool { return !found })
}

// reportDamage reports the faults that were noted. Scrubber.
func (s *Scrubber) reportDamage() {
	s.Damage.mu.Lock()
	reports := s.Damage.unreported
	s.Damage.unreported = nil
	s.Damage.mu.Unlock()
	for _, d := range reports {
		s.files.Damaged(d.scope, d.err)
	}
}

// Count returns the number of damaged places in some scopes. found are faults in the scope own, which count unless
// the table has their places.
func (d *damageTable) Count(scopes []Scope, own Scope, found []error) (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, scope := range scopes {
		n += len(d.places[scope])
	}
	for _, err := range found {
		if _, counted := d.places[own][PlaceOf(err)]; !counted {
			n++
		}
	}
	return n
}
