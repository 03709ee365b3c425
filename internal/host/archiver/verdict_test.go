package archiver

import (
	"io/fs"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

var lastBackupAt = time.Unix(1_000_000, 0)

// crashedOwner returns the evidence of a cluster "old" whose only voter has not closed.
func crashedOwner() *evidence {
	lineage := []string{"old"}
	c := &archive.Catalog{
		Lineage: lineage, Series: []*archive.Series{{Lineage: lineage, Until: lastBackupAt, Active: lastBackupAt}},
	}
	voter := record{
		Node: "n1", Time: lastBackupAt, Poll: defaultInterval, Secrets: []string{"s"},
		Members: []witness.Member{{ID: "n1", Voter: true}},
	}
	return &evidence{
		main: c, latest: c, owner: ownerOf(c), wrote: lastBackupAt,
		clusters: map[clusterKey]records{ownerOf(c): {"n1": voter}}, claims: map[uint64]claim{},
	}
}

func TestMayReplace(t *testing.T) {
	now := lastBackupAt.Add(time.Hour)
	claimed := func(f *facts) { f.claims[uint64(now.UnixMicro())] = claim{} }
	readOnly := func(f *facts) { f.unwritable = fs.ErrPermission }
	full := func(f *facts) { f.unwritable = syscall.ENOSPC }
	resolving := func(f *facts) { f.resolving = true }
	for name, test := range map[string]struct {
		closed bool
		change func(*facts)
		// wait is the silence after which the verdict is want.
		wait time.Duration
		want error
	}{
		"empty archive":       {change: func(f *facts) { f.evidence = new(evidence) }},
		"clean stop":          {closed: true},
		"crash":               {wait: 20 * time.Second},
		"another restore":     {closed: true, change: claimed, wait: 20 * time.Second},
		"no records":          {change: func(f *facts) { f.clusters = nil }, wait: 31 * time.Second},
		"backup after a stop": {closed: true, change: func(f *facts) { f.main.Series[0].Until = now }, wait: unrecordedWait},
		"read-only, stopped":  {closed: true, change: readOnly, wait: 5 * time.Second},
		"read-only, crashed":  {change: readOnly, wait: 31 * time.Second},
		"full, stopped":       {closed: true, change: full, wait: 5 * time.Second},
		"full, crashed":       {change: full, wait: time.Hour, want: syscall.ENOSPC},
		"slow DNS, stopped":   {closed: true, change: resolving},
		"slow DNS, crashed":   {change: resolving, wait: time.Hour, want: errMayBeAlive},
		"a member answers":    {closed: true, change: func(f *facts) { f.found = true }, want: errMayBeAlive},
		"clock behind":        {closed: true, change: func(f *facts) { f.now = time.Unix(1, 0) }, want: errMayBeAlive},
		"another secret":      {change: func(f *facts) { f.secrets = nil }, want: errOtherSecret},
		"another name":        {change: func(f *facts) { f.expected.Cluster = "x" }, want: archive.ErrOtherCluster},
		"another ID":          {change: func(f *facts) { f.expected.ClusterID = "x" }, want: archive.ErrOtherCluster},
	} {
		t.Run(name, func(t *testing.T) {
			f := facts{evidence: crashedOwner(), now: now, secrets: []string{"s"}, hasPeers: true, silent: test.wait}
			voter := f.clusters[f.owner]["n1"]
			voter.Closed = test.closed
			f.clusters[f.owner]["n1"] = voter
			if test.change != nil {
				test.change(&f)
			}
			require.ErrorIs(t, mayReplace(f), test.want)
			if test.wait > 0 {
				f.silent--
				require.Error(t, mayReplace(f))
			}
		})
	}
}

func TestStanding(t *testing.T) {
	restored := lastBackupAt.Add(time.Minute)
	timeline := uint64(restored.UnixMicro())
	series := func(timeline uint64, active time.Time, lineage ...string) *archive.Series {
		return &archive.Series{Timeline: timeline, Lineage: lineage, Until: active, Active: active}
	}
	old := series(0, lastBackupAt, "old")
	alive := series(0, restored.Add(time.Second), "old")
	next := series(timeline, restored, "next", "old")
	sibling := series(timeline-1, lastBackupAt, "sibling", "old")
	stranger := series(0, lastBackupAt, "stranger")
	type all = []*archive.Series
	for name, test := range map[string]struct {
		series          all
		byHand, yielded bool
		age             time.Duration
		old, next       standing
	}{
		"restored":               {series: all{old}, old: owns, next: inherits},
		"restored by hand":       {series: all{old}, byHand: true, old: owns, next: waitsForOwner},
		"the owner comes first":  {series: all{alive}, old: owns, next: onlyCopy},
		"a sibling comes first":  {series: all{sibling}, old: noClaim, next: onlyCopy},
		"young successor":        {series: all{next}, old: takesBack, next: owns},
		"old successor":          {series: all{next}, age: takeBackFor, old: noClaim, next: owns},
		"successor by hand":      {series: all{old, next}, byHand: true, old: noClaim, next: owns},
		"taken back":             {series: all{next, old}, old: owns, next: onlyCopy},
		"take-back lost a race":  {series: all{next}, yielded: true, old: takesBack, next: owns},
		"an operator has chosen": {series: all{old, next}, yielded: true, old: noClaim, next: owns},
		"another service":        {series: all{stranger}, old: noClaim, next: noClaim},
	} {
		t.Run(name, func(t *testing.T) {
			c := &archive.Catalog{Series: test.series}
			c.Lineage = lastSeries(c).Lineage
			e := &evidence{main: c, latest: c, owner: ownerOf(c), wrote: lastSeries(c).Active}
			if !test.byHand {
				e.claims = map[uint64]claim{timeline: {Ancestors: old.Lineage, Yielded: test.yielded}}
			}
			now := restored.Add(test.age)
			require.Equal(t, test.old, e.standingOf(writerOf(old), old.Lineage, now))
			require.Equal(t, test.next, e.standingOf(writerOf(next), next.Lineage, now))
		})
	}
}
