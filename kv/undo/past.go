package undo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// errNotCovered means that one origin does not cover the requested revision or time. Another one may.
var errNotCovered = errors.New("out of range")

// fill finds the differences, with the first origin that has the past state.
func (p *plan) fill(ctx context.Context) error {
	if p.opts.Delete != "" {
		return p.fillFromDelete(ctx)
	}
	var reasons []string
	for _, origin := range []struct {
		Origin
		usable bool
		read   func(context.Context) error
	}{
		{FromHistory, p.opts.Revision != 0, p.fromHistory},
		{FromArchive, p.opts.Archive != nil, p.fromArchive},
		{FromLog, true, p.fromLog},
	} {
		if !origin.usable {
			continue
		}
		p.result = Result{Origin: origin.Origin, Keys: map[Action]uint64{}}
		p.forgetOrigin()
		err := origin.read(ctx)
		switch {
		case errors.Is(err, model.ErrFutureRevision) && (p.opts.Archive == nil || origin.Origin == FromLog):
			return err
		case errors.Is(err, model.ErrCompacted), errors.Is(err, model.ErrFutureRevision),
			errors.Is(err, archive.ErrOutOfRange), errors.Is(err, errNotCovered):
			reasons = append(reasons, fmt.Sprintf("%s: %v", origin.Origin, err))
		default:
			return err
		}
	}
	if p.opts.Archive == nil {
		reasons = append(reasons, "an archive may have it")
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, strings.Join(reasons, "; "))
}

func (p *plan) fromHistory(ctx context.Context) error {
	return p.compare(ctx, p.cluster, p.opts.Revision)
}

func (p *plan) fromArchive(ctx context.Context) error {
	catalog, target, err := openArchive(ctx, p.opts.Archive, p.opts.ArchiveClusterID, p.cluster)
	if err != nil {
		return err
	}
	target.Time = p.opts.Time
	target.Revision = int64(p.opts.Revision)
	present := target
	if target.GroupID, err = storeAt(ctx, catalog, target); err != nil {
		return err
	}
	series, err := catalog.Find(target)
	if err != nil {
		return err
	}
	reader, err := findArchived(ctx, series, target)
	if err != nil {
		return err
	}
	p.isFormer = !p.opts.Time.IsZero() && isFormer(catalog, present, reader.ID)
	if p.isFormer && !p.opts.FormerStore {
		return fmt.Errorf("%w: the store that was named %q at %s has since been dropped, replaced or recovered",
			ErrFormerStore, target.Group, formatTime(p.opts.Time))
	}
	if unrelated, err := isUnrelated(ctx, p.opts, p.cluster); err != nil {
		return err
	} else if unrelated || p.isFormer {
		p.foreign = reader.ID
	}
	past, err := replay.FromArchive(ctx, reader)
	if err != nil {
		return err
	}
	defer past.Close()
	if err := p.advance(ctx, past); err != nil {
		return err
	}
	if reader.Stale && inFuture(reader.Last.Time) {
		return misdated(past)
	}
	return p.compareReplayed(ctx, past)
}

// findArchived returns the reader with which a store reaches a target.
func findArchived(ctx context.Context, series *archive.Series, target archive.Target) (*archive.Reader, error) {
	readers, err := series.Read(ctx, target)
	if err != nil {
		return nil, err
	}
	if readers[0].Kind != archive.Store {
		return nil, fmt.Errorf("%w: the archive's group %q is not a store", model.ErrNoGroup, target.Group)
	}
	return readers[0], nil
}

func (p *plan) fromLog(ctx context.Context) error {
	log, group, err := p.cluster.openLog(ctx)
	if err != nil {
		return err
	}
	defer log.Close()
	snapshot, err := log.OldestSnapshot(ctx, group.Name)
	if err != nil {
		return err
	}
	// A revision before the snapshot may be in the snapshot's history, but the history has no times.
	if begins := time.Unix(0, snapshot.Base.LogTime); p.opts.Revision == 0 && p.opts.Time.Before(begins) {
		if snapshot.Close != nil {
			snapshot.Close()
		}
		return fmt.Errorf("%w: it can be replayed from %s (revision %d); a slightly earlier revision may still work",
			errNotCovered, formatTime(begins), snapshot.Revision)
	}
	past, err := replay.FromSource(ctx, log, group, snapshot)
	if err != nil {
		return err
	}
	defer past.Close()
	if err := p.advance(ctx, past); err != nil {
		return err
	}
	log.Close() // The comparison does not need the log.
	return p.compareReplayed(ctx, past)
}

// advance replays a store up to the revision or the time.
func (p *plan) advance(ctx context.Context, past *replay.Store) error {
	var nextTime int64
	err := past.Run(ctx, func(next *ledger.Record) bool {
		if p.opts.Revision != 0 {
			return past.Revision() >= p.opts.Revision
		}
		nextTime = next.Time
		return time.Unix(0, next.Time).After(p.opts.Time)
	})
	if err == nil && inFuture(nextTime) {
		return misdated(past)
	}
	return err
}

// inFuture reports whether an entry's time is too far ahead of this machine's clock to be right.
func inFuture(nanoseconds int64) bool { return time.Until(time.Unix(0, nanoseconds)) > time.Minute }

// misdated refuses a time at which the log's time may have been ahead. An undo would also revert earlier writes.
func misdated(past *replay.Store) error {
	return fmt.Errorf("%w: the writes after revision %d are dated in the future, so choose a revision instead of a time",
		errNotCovered, past.Revision())
}

func (p *plan) compareReplayed(ctx context.Context, past *replay.Store) error {
	revision := p.opts.Revision
	if revision == 0 {
		revision = past.Revision()
	}
	if revision == 0 { // More likely a wrong time than a request to delete everything.
		return fmt.Errorf("%w: the store's first write was after %s", errNotCovered, formatTime(p.opts.Time))
	}
	return p.compare(ctx, past, revision)
}
