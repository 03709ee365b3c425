package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// Archive is the state of continuous archiving. The host's archiver writes it.
type Archive struct {
	// maxAge is the age at which the last backup is overdue. It is 0 if archiving is off.
	maxAge atomic.Int64
	// Active is true while this node is the one that writes to the archive.
	Active atomic.Bool
	// Last is when the newest complete backup began, in nanoseconds since the Unix epoch, or 0.
	Last     atomic.Int64
	Bytes    atomic.Uint64
	Failures atomic.Uint64
	Gaps     atomic.Uint64
	// Problem is why the latest attempt has failed, and PruneProblem the same for pruning.
	Problem, PruneProblem atomic.Pointer[string]
	// DeleteProblem is why the latest backup has left files behind, and SettingsProblem why a restore would fail.
	DeleteProblem, SettingsProblem atomic.Pointer[string]
	// RecordProblem is why the node can't write its record to the archive.
	RecordProblem atomic.Pointer[string]
	// SharingProblem names the peers that write to another archive.
	SharingProblem atomic.Pointer[string]
	// LeftOut names the groups that a restore or recovery has left in the archive.
	LeftOut atomic.Pointer[string]
	// Refused is true while backups fail because the archive has another owner.
	Refused atomic.Bool
	// AwaitsFirst, if set, reports whether the node waits for a restored cluster's first backup. It must not block.
	AwaitsFirst atomic.Pointer[func() bool]
	// Restoring is the progress of an automatic restore, while this node runs one.
	Restoring atomic.Pointer[fault.Progress]
	// Loading, if set, returns which groups of a restored cluster the node waits for, or "". It must not block.
	Loading atomic.Pointer[func() string]
	// LoadProblem is why the node has not loaded a group from the archive.
	LoadProblem atomic.Pointer[string]
	// Behind names the groups whose backups are overdue.
	Behind atomic.Pointer[[]string]
	damage atomic.Pointer[archiveDamage]
}

type archiveDamage struct {
	text  string
	found time.Time
}

// damageWarning is how long lost files are reported after they were found.
const damageWarning = time.Hour

// NoteDamage reports that the archive has lost files.
func (a *Archive) NoteDamage(text string) { a.damage.Store(&archiveDamage{text, time.Now()}) }

// recentDamage returns the text of the last call of NoteDamage, or "" if that is long past.
func (a *Archive) recentDamage() string {
	if d := a.damage.Load(); d != nil && time.Since(d.found) < damageWarning {
		return d.text
	}
	return ""
}

func collectArchiveBehind(at *scrape) {
	var behind []string
	if names := at.Archive.Behind.Load(); names != nil {
		behind = *names
	}
	for _, name := range behind {
		at.add(1, name)
	}
	for _, s := range at.statuses {
		if !slices.Contains(behind, s.Group.Name) {
			at.add(0, s.Group.Name)
		}
	}
}

// Enable turns the check on. It forgets the problems of a node that has started over.
func (a *Archive) Enable(maxAge time.Duration) {
	a.maxAge.Store(int64(maxAge))
	a.Problem.Store(nil)
	a.RecordProblem.Store(nil)
	a.SharingProblem.Store(nil)
	a.LeftOut.Store(nil)
	a.Refused.Store(false)
}

func lacksFirstBackup(m *Monitor) string {
	if awaits := m.Archive.AwaitsFirst.Load(); awaits == nil || !(*awaits)() {
		return ""
	}
	return "the cluster was restored, and the node waits until the archive shows its first backup"
}

func loadsGroups(m *Monitor) string {
	if loading := m.Archive.Loading.Load(); loading != nil {
		return (*loading)()
	}
	return ""
}

func failsToLoad(m *Monitor) string { return *cmp.Or(m.Archive.LoadProblem.Load(), new("")) }

func archiveRefuses(m *Monitor) bool { return m.Archive.Refused.Load() }

// archiveFailing also notices a run that hangs, and a cluster in which no node writes to the archive.
func archiveFailing(m *Monitor) string {
	a := &m.Archive
	maxAge, last, state := time.Duration(a.maxAge.Load()), m.start, "it has no backup yet"
	if at := a.Last.Load(); at != 0 {
		last = time.Unix(0, at)
		state = "its last backup began at " + last.UTC().Format(time.RFC3339)
	}
	if archiveRefuses(m) {
		cause := cmp.Or(a.Problem.Load(), new("it belongs to another cluster; choose another destination or, if this "+
			`cluster replaces that one, run "ledgerkv backup create --take-over ARCHIVE"`))
		return "the archive is failing: this cluster's backups are refused, so a restore would lack its writes: " + *cause
	}
	if problem := cmp.Or(a.Problem.Load(), a.RecordProblem.Load()); problem != nil {
		return fmt.Sprintf("the archive is failing, and %s: %s", state, *problem)
	}
	if maxAge > 0 && min(time.Since(last), m.Uptime()) > maxAge {
		if a.Active.Load() {
			return fmt.Sprintf("the archive is behind: %s, and the current one is still running", state)
		}
		return fmt.Sprintf("the archive is behind: %s; check that the leader of the first group has the same "+
			"destination, and that all nodes share it", state)
	}
	if text := a.recentDamage(); text != "" {
		return "the archive has lost files, so earlier times may not be restorable; " +
			`run "ledgerkv backup verify ARCHIVE", ` + "and check what else removes files there: " + text
	}
	if problem := cmp.Or(a.PruneProblem.Load(), a.DeleteProblem.Load()); problem != nil {
		return "old backups can't be removed from the archive: " + *problem
	}
	return ""
}

func archiveMisconfigured(m *Monitor) string {
	if problem := cmp.Or(m.Archive.SharingProblem.Load(), m.Archive.SettingsProblem.Load()); problem != nil {
		return "a restore from the archive may fail: " + *problem
	}
	return ""
}

func archiveHasLeftOut(m *Monitor) string {
	names := m.Archive.LeftOut.Load()
	if names == nil {
		return ""
	}
	return "a restore or recovery has left out groups that the archive still keeps: " + *names + "; restore each with " +
		`"ledgerkv group restore NAME" (in Go, Host.RestoreGroup), or discard it by creating a group of that name and ` +
		"dropping that"
}
