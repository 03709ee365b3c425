package archive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// Readers use a manifest as soon as it is stored. So a manifest must never be stored above a successful one that it
// lacks, not even until its writer notices, because that writer may die. A writer therefore first stores a reservation
// of the name and lists the manifests, and it succeeds only if no higher name is reserved. These are the two phases of
// Paxos, with names as ballots: of a successful writer and a higher one, the higher one has seen the other's manifest.
//
// The writer that has won last needs no reservation. It uses the lowest name that can follow its own, which is above
// no other writer's. So an undisturbed continuous backup makes no further request.

const (
	reservedSuffix = ".reserved"
	// lowestStart replaces the time with which the name of a run begins.
	lowestStart = "0000000000000000"
)

func isReservation(name string) bool {
	reserved, found := strings.CutSuffix(name, reservedSuffix)
	return found && manifestName.MatchString(reserved)
}

// listing has the files of manifestDir in ascending order.
type listing struct{ manifests, reservations []string }

func (a *Archive) listCommits(ctx context.Context) (listing, error) {
	names, err := a.storage.List(ctx, manifestDir)
	if err != nil {
		return listing{}, fmt.Errorf("archive: listing %s: %w", manifestDir, err)
	}
	var found listing
	for _, name := range slices.Sorted(slices.Values(names)) {
		if manifestName.MatchString(name) {
			found.manifests = append(found.manifests, name)
		} else if isReservation(name) {
			found.reservations = append(found.reservations, name)
		}
	}
	a.reserved.Store(new(found.highestReserved()))
	return found, nil
}

// highestReserved returns the name of a manifest, or "".
func (s listing) highestReserved() string {
	if len(s.reservations) == 0 {
		return ""
	}
	return strings.TrimSuffix(last(s.reservations), reservedSuffix)
}

// replacedBy returns the files that are of no use once a manifest has won.
func (s listing) replacedBy(winner string) []string {
	return slices.DeleteFunc(slices.Concat(s.manifests, s.reservations), func(name string) bool {
		return name == winner || name > winner+reservedSuffix
	})
}

// chooseName names l for a run, above the manifests that it was loaded from and the reservations that were seen. It
// reports whether the name has to be reserved.
func (a *Archive) chooseName(l *loaded, run string) (reserve bool, err error) {
	var top manifest
	if l.highestName != "" {
		if _, err := fmt.Sscanf(l.highestName, manifestDir+"/%16x-%16x", &top.Generation, &top.Sequence); err != nil {
			return false, &DamageError{l.highestName, err}
		}
	}
	l.Generation = max(l.Generation, top.Generation)
	if l.prunes {
		l.Generation = max(l.Generation, top.Generation+1)
	}
	l.Sequence = max(l.Sequence, top.Sequence) + 1
	l.Run = run
	reserved := a.reserved.Load()
	if reserved != nil && *reserved > l.highestName {
		if l.conflictsWith(*reserved) { // A skipped sequence would mislead lateManifests.
			generation, err := strconv.ParseInt(strings.TrimPrefix(generationOf(*reserved), manifestDir+"/"), 16, 64)
			if err != nil {
				return false, &DamageError{*reserved + reservedSuffix, err}
			}
			l.Generation = generation + 1
		}
		return true, nil
	}
	// Each victory is used once, so that no two manifests rely on it.
	won := a.won.Swap(nil)
	if won == nil || *won != l.highestName || l.Generation != top.Generation {
		return true, nil
	}
	l.Run = lowestStart + run[len(lowestStart):]
	return false, nil
}

// conflictsWith reports whether a reservation, with or without its suffix, keeps l from being stored under its name.
func (l *loaded) conflictsWith(reservation string) bool {
	name := strings.TrimSuffix(reservation, reservedSuffix)
	if name >= l.name() {
		return name != l.name()
	}
	// That manifest would still list what l prunes, and absorb mixes the manifests of one generation.
	return l.prunes && generationOf(name) == generationOf(l.name())
}

// reserve reports whether the manifest l may be stored.
func (a *Archive) reserve(ctx context.Context, l *loaded) (granted bool, err error) {
	began := time.Now()
	if err := a.put(ctx, l.name()+reservedSuffix, []byte(magic)); err != nil {
		return false, err
	}
	found, err := a.listCommits(ctx)
	switch {
	case err != nil:
		return false, err
	case slices.ContainsFunc(found.reservations, l.conflictsWith):
		return false, giveWay(ctx, began)
	default:
		return len(l.rivalsAmong(found.manifests)) == 0, nil
	}
}

// giveWay leaves the writer of a higher reservation the time for its commit. Otherwise two writers could outbid each
// other for ever. Storing one file and listing has taken since began.
func giveWay(ctx context.Context, began time.Time) error {
	round := min(time.Since(began), maxMergePause) // A longer one is a stall, and says nothing about the rival.
	return clock.Sleep(ctx, round+rand.N(2*round+minMergePause))
}
