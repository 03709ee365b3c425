package console

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// backupList is the state of continuous archiving, and a page of what can be restored.
type backupList struct {
	Enabled bool
	// Writer reports that this node writes to the archive.
	Writer bool
	// Problems are why backups, pruning or reading the archive fail.
	Problems []string
	// Catalog is nil if the archive is empty or can't be read. Last is when the newest backup of all groups began,
	// or zero if there is none.
	Catalog *archive.Catalog
	Last    time.Time
	Rows    []backupRow
	Next    string
}

type backupRow struct {
	archive.Range
	Group  archive.Group
	Series *archive.Series
}

// Age returns the time since the newest backup.
func (l *backupList) Age() time.Duration { return time.Since(l.Last) }

func (v *visit) backups() (any, error) {
	from, r := v.number("from"), service.Request{Op: service.OpExport} // the right to take a backup
	return read(v, r, func(ctx context.Context, _ *service.Request, _ service.Group) (*backupList, error) {
		state := &v.c.Service.Monitor().Archive
		l := &backupList{Enabled: v.c.Archive != nil, Writer: state.Active.Load()}
		if !l.Enabled {
			return l, nil
		}
		if problem := state.Problem.Load(); problem != nil {
			l.Problems = append(l.Problems, "Archiving is failing: "+*problem)
		}
		if problem := state.PruneProblem.Load(); problem != nil {
			l.Problems = append(l.Problems, "Pruning is failing: "+*problem)
		}
		var err error
		if l.Catalog, err = v.c.openArchive(ctx); err == nil {
			l.addRows(v, from)
		} else if !errors.Is(err, archive.ErrEmpty) {
			l.Problems = append(l.Problems, "The archive can't be read: "+err.Error())
		}
		return l, nil
	})
}

func (c *console) openArchive(ctx context.Context) (*archive.Catalog, error) {
	select {
	case c.archiveTurn <- struct{}{}:
		defer func() { <-c.archiveTurn }()
		return c.Archive.Open(ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// addRows lists the catalog's ranges, newest first. from is the number of rows to skip.
func (l *backupList) addRows(v *visit, from uint64) {
	n := uint64(0)
	for _, s := range slices.Backward(l.Catalog.Series) {
		if s.Until.After(l.Last) {
			l.Last = s.Until
		}
		for _, g := range s.Groups {
			for _, r := range slices.Backward(g.Ranges) {
				if n++; n > from && len(l.Rows) < pageRows {
					l.Rows = append(l.Rows, backupRow{r, g.Group, s})
				}
			}
		}
	}
	if len(l.Rows) == pageRows && n > from+pageRows {
		l.Next = v.Link("backups", "from", from+pageRows)
	}
}
