package restorer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// This file finds what can be restored from a damaged archive.

// maxEarlierTimes bounds the times that are tried, as each attempt reads the archive.
const maxEarlierTimes = 16

// groupError is why a group can't be read. Its log is intact up to the time intact, which may be zero.
type groupError struct {
	group  string
	intact time.Time
	err    error
}

func (e *groupError) Error() string { return fmt.Sprintf("kv: group %q: %v", e.group, e.err) }
func (e *groupError) Unwrap() error { return e.err }

func isArchiveDamage(err error) bool { return errors.As(err, new(*archive.DamageError)) }

// explainDamage adds the last restorable time to the error of a restore. It verifies that time.
func explainDamage(ctx context.Context, catalog *archive.Catalog, opts Options, damage error) error {
	opts.Step = func(string) {}
	opts.Revision = 0
	opts.Store = ""
	err := damage
	for range maxEarlierTimes {
		opts.Time = earlierTime(catalog, opts.Time, err)
		if opts.Time.IsZero() {
			break
		}
		_, err = verifyGroups(ctx, catalog, &opts, new(Result), nil)
		if err == nil {
			return fmt.Errorf("%w; the last restorable time is %s (--time), or choose other groups (--only)",
				damage, opts.Time.UTC().Format(time.RFC3339Nano))
		}
		if !isArchiveDamage(err) && !errors.Is(err, archive.ErrOutOfRange) {
			return errors.Join(damage, err)
		}
	}
	return fmt.Errorf("%w; found no earlier time that can be restored; other groups may be intact (--only)", damage)
}

// earlierTime returns the next time to try after a failure, or zero: the end of the intact log, or of a range.
func earlierTime(catalog *archive.Catalog, failed time.Time, cause error) (next time.Time) {
	isEarlier := func(t time.Time) bool { return !t.IsZero() && (failed.IsZero() || t.Before(failed)) }
	damaged, known := errors.AsType[*groupError](cause)
	if known && isEarlier(damaged.intact) {
		return damaged.intact
	}
	for _, s := range catalog.Series {
		for _, g := range s.Groups {
			for _, r := range g.Ranges {
				if (!known || g.Name == damaged.group) && isEarlier(r.Until) && r.Until.After(next) {
					next = r.Until
				}
			}
		}
	}
	return next
}

// checkChosenGroups refuses a choice of groups that may leave out the users. A store that is left out starts
// empty, and so with authentication off.
func checkChosenGroups(catalog *archive.Catalog, opts *Options) error {
	var names []string
	for _, s := range catalog.Series {
		for _, g := range s.Groups {
			names = append(names, g.Name)
			declared := g.Kind == archive.Store && g.Placement == nil && g.Dropped.IsZero()
			if opts.UsersStore == "" && declared && !slices.Contains(opts.Groups, g.Name) {
				return fmt.Errorf("kv: the store %q may hold the users; restore it too, or set UsersStore", g.Name)
			}
		}
	}
	for _, name := range opts.Groups {
		if !slices.Contains(names, name) {
			return fmt.Errorf("%w: there is no group %q", archive.ErrOutOfRange, name)
		}
	}
	if opts.UsersStore != "" && !slices.Contains(opts.Groups, opts.UsersStore) {
		return fmt.Errorf("kv: the store %q holds the users, who protect the other groups; restore it too", opts.UsersStore)
	}
	return nil
}
