package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// nodeFileJSON is a node file that was verified.
type nodeFileJSON struct {
	Dir       string     `json:"dir"`
	Node      string     `json:"node,omitempty"`
	Directory string     `json:"directory,omitempty"`
	ClusterID string     `json:"cluster_id,omitempty"`
	Admitted  bool       `json:"admitted"`
	Peers     []string   `json:"peers,omitempty"`
	Groups    []HeldJSON `json:"groups,omitempty"`
	findings
}

// HeldJSON is a group that a node file lists.
type HeldJSON struct {
	ID          uint64 `json:"id"`
	Name        string `json:"name"`
	Machine     bool   `json:"machine"`
	SegmentSize uint64 `json:"segment_size"`
}

// nodesOf returns the directories of the nodes to which the ledgers belong.
func nodesOf(places []ledgerLocation) []string {
	var nodes []string
	for _, p := range places {
		if p.node != "" && !slices.Contains(nodes, p.node) {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}

// verifyNode reads a node file and compares it with the groups on disk.
func verifyNode(source config.Source, live bool) nodeFileJSON {
	dir := source.Dir
	j := nodeFileJSON{Dir: dir}
	if _, err := os.Stat(source.Path()); err == nil || source.File != "" { // an embedded node has none
		if _, err := source.Load(); err != nil {
			j.fault(err)
		}
	}
	id, err := admission.ReadIdentity(fs.ReadOnly, dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("there are groups and no node file, "+
			"which records the node's known peers and its groups: %w", err)
	}
	if err != nil {
		j.fault(err)
		return j
	}
	files, err := filesOf(dir)
	if err != nil {
		j.fault(err)
	} else if id.Journaled && !live {
		j.checkJournalTail(id)
	}
	j.Node, j.Directory, j.Admitted = string(id.Node), id.Directory.String(), id.Admitted
	for _, p := range id.Pins {
		j.Peers = append(j.Peers, string(p.Node))
	}
	for _, g := range id.Groups {
		j.Groups = append(j.Groups, HeldJSON{uint64(g.ID), g.Name, g.Machine, g.SegmentSize})
		j.check(files, id, g)
	}
	j.checkCluster(files, id)
	places, err := ledgersIn(dir)
	if err != nil {
		j.fault(err)
	}
	for _, p := range places {
		if p.retired {
			j.note("%s holds group %q, which was dropped or has moved; the node deletes it later", p.dir, p.name)
		} else if p.unlisted {
			j.note("%s is not listed: a crash interrupted its creation, and the next start lists it", p.dir)
		}
	}
	return j
}

// checkJournalTail reports a last record that the node will drop.
func (j *nodeFileJSON) checkJournalTail(id *admission.Identity) {
	offset, err := journal.BrokenTail(fs.ReadOnly, j.Dir, id.Directory)
	if err != nil {
		j.fault(err)
	} else if offset != 0 {
		j.Doubts = append(j.Doubts, fmt.Sprintf("%s offset %d: the last record is not intact; "+
			"unless a crash interrupted its write, it is damaged: let the node rejoin empty",
			filepath.Join(j.Dir, journal.Name), offset))
	}
}

// checkCluster reads the cluster file, and compares it with the catalog on disk.
func (j *nodeFileJSON) checkCluster(files fs.FS, id *admission.Identity) {
	f, err := identity.Load(fs.ReadOnly, j.Dir, id.Directory)
	if err != nil {
		j.fault(err)
		return
	}
	j.ClusterID = f.ID.String()
	name := filepath.Join(j.Dir, identity.FileName)
	if raw, err := os.ReadFile(name); err == nil && !slices.Equal(raw[:len(raw)/2], raw[len(raw)/2:]) {
		j.fault(fmt.Errorf("one of the two copies in %s is damaged; the node uses the other", name))
	}
	dir := catalogOf(j.Dir).dir
	in, err := ledger.Inspect(files, dir)
	if err != nil {
		return // the error is reported for the ledger, if the node should have one
	}
	switch own := in.Identity.Directory == id.Directory && in.Identity.Group == catalog.GroupID; {
	case f.Catalog != nil && !own:
		j.fault(fmt.Errorf("%s is not the catalog of this directory", dir))
	case f.Catalog == nil && own && in.State.Term > 0:
		j.fault(fmt.Errorf("%s is missing or outdated: it does not record the catalog in %s", name, dir))
	case own:
		j.addPeersOf(in, id.MemberID())
	}
}

// addPeersOf adds the peers whose directories the catalog's log records. A node that was connected before it
// became a member is not in the node file.
func (j *nodeFileJSON) addPeersOf(in *ledger.Inspection, self raft.NodeID) {
	members := slices.Clone(in.Base.Configuration.Members)
	_, _, _ = in.Walk(func(r ledger.Record) error { // Damage is reported for the ledger.
		if r.Kind != raft.KindConfig {
			return nil
		}
		c, err := raft.DecodeConfiguration(r.Body)
		members = append(members, c.Members...)
		return err
	})
	for _, m := range members {
		if m.ID != self && !slices.Contains(j.Peers, string(m.ID)) {
			j.Peers = append(j.Peers, string(m.ID))
		}
	}
	slices.Sort(j.Peers)
}

// check compares a group on disk with its entry in the node file.
func (j *nodeFileJSON) check(files fs.FS, id *admission.Identity, g node.HeldGroup) {
	dir := filepath.Join(j.Dir, datadir.GroupsDir, datadir.ReplicaName(g.ID))
	in, err := ledger.Inspect(files, dir)
	if err != nil {
		return // the error is reported for the ledger
	}
	want := ledger.Identity{
		Cluster: id.Cluster, Group: g.ID, Incarnation: in.Identity.Incarnation, Node: id.Node,
		Directory: id.Directory,
	}
	if in.Identity != want || in.SegmentSize != g.SegmentSize {
		j.fault(fmt.Errorf("%s belongs to something else: the node file says %v of node %s, directory %v; "+
			"the group file says group %d of node %s, directory %v, segments of %d bytes",
			dir, g, id.Node, id.Directory,
			uint64(in.Identity.Group), in.Identity.Node, node.UUID(in.Identity.Directory), in.SegmentSize))
	}
}

func (j *nodeFileJSON) print(w io.Writer) error {
	name := j.Dir
	if j.Node != "" {
		name = j.Node
	}
	state := "admitted"
	if !j.Admitted {
		state = "not admitted yet"
	}
	_, err := fmt.Fprintf(w, "%s: node file %s, %s, %d peers, %d groups\n",
		name, j.verdict(), state, len(j.Peers), len(j.Groups))
	if err == nil {
		err = j.findings.print(w)
	}
	return err
}
