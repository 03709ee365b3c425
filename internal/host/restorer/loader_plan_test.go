package restorer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestANodeLoadsMoreThanItsShareOnlyIfAllGroupsFit(t *testing.T) {
	const mib = 1 << 20
	for name, test := range map[string]struct {
		sizes             []uint64
		disk              disk
		accepted, refused []node.GroupID
	}{
		"all fit":         {[]uint64{10, 10, 10, 10}, disk{free: 50 * mib}, []node.GroupID{1, 2, 3, 4}, nil},
		"three fit":       {[]uint64{10, 10, 10, 10}, disk{free: 40 * mib}, []node.GroupID{1, 2}, []node.GroupID{3, 4}},
		"nodes may come":  {[]uint64{10, 10, 10, 10}, disk{free: 50 * mib, awaitsNodes: true}, []node.GroupID{1, 2}, nil},
		"one is too big":  {[]uint64{90, 10, 10, 10}, disk{free: 40 * mib}, []node.GroupID{2, 3, 4}, []node.GroupID{1}},
		"engines on disk": {[]uint64{10, 10}, disk{free: 40 * mib, storesOnDisk: true}, []node.GroupID{1}, []node.GroupID{2}},
		"the reserve":     {[]uint64{10}, disk{free: 14 * mib}, nil, []node.GroupID{1}},
	} {
		t.Run(name, func(t *testing.T) {
			var s catalog.State
			for i, size := range test.sizes {
				s.Groups = append(s.Groups, catalog.Group{
					Definition: catalog.Definition{ID: node.GroupID(i + 1), Machine: true},
					Placement:  &catalog.Placement{Replicas: 1},
					Members:    raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}}},
					Source:     &catalog.Source{Resumes: true, Share: 20 * mib, Bytes: size * mib},
				})
			}
			test.disk.total = 100 * mib
			p := planLoads(&s, "n1", test.disk, func(node.GroupID) bool { return false })
			require.Equal(t, test.accepted, idsOf(p.accepted))
			require.Equal(t, test.refused, idsOf(p.refused))
		})
	}
}

func idsOf(groups []*catalog.Group) (ids []node.GroupID) {
	for _, g := range groups {
		ids = append(ids, g.ID)
	}
	return ids
}
