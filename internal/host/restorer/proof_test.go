package restorer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestWhatTheArchiveMayLack(t *testing.T) {
	const id = catalog.MinCreatedID
	later := func(name string) catalog.Namesakes { return catalog.Namesakes{{ID: id + 9, Name: name, Started: true}} }
	for name, c := range map[string]struct {
		change func(*groupFacts)
		want   string
	}{
		"a quorum has closed": {func(*groupFacts) {}, ""},
		"no node has closed":  {func(f *groupFacts) { f.members = raft.Configuration{} }, "none of its nodes"},
		"former members have closed": {
			func(f *groupFacts) { f.archived.ClosedBy = []string{"a", "x", "y"} }, "[b c] have not added",
		},
		"the outgoing voters have not closed": {func(f *groupFacts) {
			f.members.Members[2].WasVoter = true
			f.members.Members = append(f.members.Members, raft.Member{ID: "d", WasVoter: true})
		}, "[c d] have not added"},
		"the time is confirmed": {func(f *groupFacts) {
			f.archived.ClosedBy = nil
			f.others = later("")
			f.Time = f.archived.Confirmed
		}, ""},
		"the time is not confirmed": {func(f *groupFacts) {
			f.archived.ClosedBy = nil
			f.Time = f.archived.Confirmed.Add(1)
		}, "last writes"},
		"a running group has the name":   {func(f *groupFacts) { f.holder = id + 9 }, "no backup yet"},
		"a later group had the name":     {func(f *groupFacts) { f.others = later("acme") }, "under this name"},
		"a later group had another name": {func(f *groupFacts) { f.others = later("bolt") }, ""},
		"a later name is forgotten":      {func(f *groupFacts) { f.others = later("") }, "may have had this name"},
		"a backup has ruled that name out": {func(f *groupFacts) {
			f.others = later("")
			f.archived.LatestThrough = id + 9
		}, ""},
		"a recovery has given the name to an ID that seemed ruled out": {func(f *groupFacts) {
			f.others = later("acme")
			f.archived.Placement = &archive.Placement{}
			f.archived.LatestThrough = id + 10
		}, "under this name"},
		"the later group came after the time": {func(f *groupFacts) {
			f.others = later("acme")
			f.Time = f.archived.Confirmed.Add(1)
			f.namedLater = []raft.GroupID{id + 9}
		}, ""},
		"only the ID of the later group is after the time": {func(f *groupFacts) {
			f.others = later("acme")
			f.Time = catalog.CreatedAt(id + 8)
		}, "under this name"},
	} {
		t.Run(name, func(t *testing.T) {
			f := groupFacts{dropped: true}
			f.From = "acme"
			f.archived.ID = id
			f.archived.Confirmed = catalog.CreatedAt(id).Add(time.Millisecond)
			f.archived.ClosedBy = []string{"a", "b"}
			f.members.Members = []raft.Member{{ID: "a", Voter: true}, {ID: "b", Voter: true}, {ID: "c", Voter: true}}
			c.change(&f)
			if c.want == "" {
				require.Empty(t, f.missing())
			} else {
				require.Contains(t, f.missing(), c.want)
			}
		})
	}
}
