package backupfile

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// WriteOptions are the settings of [Write].
type WriteOptions struct {
	// Level is the level of the reads. With client.Local the backup needs no majority, but has no users or
	// quotas, and may lack acknowledged writes. Default: linearizable.
	Level client.ReadLevel
	// AllowMissingLeases accepts that the leases can't be listed. Restored keys then never expire.
	AllowMissingLeases bool
	// KeysOnly leaves out the store's streams and their jobs. By default, Write fails if there are any.
	KeysOnly bool
}

// Written describes a backup.
type Written struct {
	Keys     uint64
	Revision model.Revision
	// Warnings say what the backup lacks.
	Warnings []string
}

// Write writes the client's store to w, as of one revision. After an error, w holds an incomplete backup, which
// Restore refuses. Write fails if the store has streams, unless opts.KeysOnly is set. A local backup fails if a node
// without a leader has applied only part of its log.
func Write(ctx context.Context, c *client.Client, w io.Writer, opts WriteOptions) (Written, error) {
	s := &source{client: c, opts: opts}
	extras := backup.Extras{
		Leases: s.leases, HasStreams: s.hasStreams, KeysOnly: opts.KeysOnly, WithoutMajority: opts.Level == client.Local,
	}
	var err error
	if extras.WithoutMajority {
		s.warn("the backup has no users, roles, tokens and quotas, as these need a leader")
		err = s.checkApplied(ctx)
	} else {
		extras.Access, err = s.access(ctx)
	}
	if err != nil {
		return Written{}, err
	}
	found, err := backup.Write(ctx, c, opts.Level, extras, w)
	if errors.Is(err, backup.ErrStreams) {
		return Written{}, fmt.Errorf("%w (in Go: Client.Backup, or WriteOptions.KeysOnly)", err)
	}
	if s.streams {
		s.warn(backup.StreamsNote)
	}
	return Written{Keys: found.Count, Revision: model.Revision(found.Revision), Warnings: s.warnings}, err
}

// source reads what a backup holds besides the keys.
type source struct {
	client   *client.Client
	opts     WriteOptions
	warnings []string
	// streams is the last result of hasStreams.
	streams bool
}

func (s *source) warn(text string) { s.warnings = append(s.warnings, text) }

// hasStreams is backup.Extras.HasStreams.
func (s *source) hasStreams(ctx context.Context, revision model.Revision) (bool, error) {
	at := s.opts.Level
	if kvop.AllowsStale(at) && revision > 0 {
		at = client.AtLeastRevision(revision)
	}
	list, err := s.client.Streams(ctx, model.StreamListOptions{Limit: 1, Level: at})
	s.streams = len(list.Streams) > 0
	return s.streams, err
}

// leases is backup.Extras.Leases.
func (s *source) leases(ctx context.Context, revision model.Revision) ([]model.LeaseStatus, bool, error) {
	at := client.Linearizable
	if kvop.AllowsStale(s.opts.Level) {
		at = client.AtLeastRevision(revision)
	}
	list, err := s.client.LeasesAt(ctx, at)
	if !errors.Is(err, client.ErrDenied) && !errors.Is(err, client.ErrTooLarge) {
		return list, true, err
	}
	if !s.opts.AllowMissingLeases {
		return nil, false, fmt.Errorf("%w; with --allow-missing-leases (AllowMissingLeases), "+
			"restored keys will not expire", err)
	}
	s.warn(fmt.Sprintf("the backup has no leases, so restored keys will not expire: %v", err))
	return nil, false, nil
}

// access returns the users, roles, tokens and quotas, or nil if the client can't read any.
func (s *source) access(ctx context.Context) (*access.State, error) {
	state, _, err := s.client.Access(ctx)
	if errors.Is(err, client.ErrDenied) {
		s.warn("the backup has no users, roles, tokens and quotas, as these need admin rights")
		return nil, nil
	}
	return state, err
}

// checkApplied refuses a leaderless backup if nodes have applied fewer entries than their disks
// hold. A node that was restarted without a majority has applied almost nothing, and only a leader
// can determine whether the remaining entries are committed.
func (s *source) checkApplied(ctx context.Context) error {
	nodes, err := s.client.Status(ctx)
	for _, n := range nodes {
		for _, g := range n.Groups {
			if g.Name == s.client.Group() && g.Leader == "" && g.Applied < g.Synced {
				return &backup.UnappliedError{Node: n.ID, Dir: n.Dir, Applied: uint64(g.Applied), Synced: uint64(g.Synced)}
			}
		}
	}
	return err
}
