package instance

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// clusterSide implements the interfaces through which each layer reaches those above it: replica.Above,
// admission.Observer and controller.Joiner. They document its methods.
type clusterSide struct{ n *Node }

func (s clusterSide) Changed() { s.n.catalog.Notify() }

func (s clusterSide) RemovalChanged() { s.n.catalog.Announce() }

func (s clusterSide) Frame(from raft.NodeID, head []byte) error {
	return s.n.catalog.Receive(from, head)
}

func (s clusterSide) CopyProgressed(report replica.CopyReport) { s.n.catalog.NoteCopy(report) }

func (s clusterSide) Catalog() *catalog.State { return s.n.catalog.State() }

func (s clusterSide) LeavingNodes() []raft.NodeID { return s.n.catalog.LeavingNodes() }

func (s clusterSide) Abstains(m *raft.Message) bool { return s.n.identity.Abstains(m) }

func (s clusterSide) Explain(cause error) error { return s.n.identity.Explain(cause) }

func (s clusterSide) Starting(r *replica.Replica) error { return s.n.controller.Starting(r) }

func (s clusterSide) HeldGroups() []model.HeldGroup { return s.n.identity.HeldGroups() }

func (s clusterSide) SettleTimeline() { s.n.identity.SettleTimeline() }

func (s clusterSide) CheckNodeFile() (int, error) { return s.n.identity.CheckNodeFile() }

func (s clusterSide) RewriteNodeFile() error { return s.n.identity.RewriteNodeFile() }

func (s clusterSide) Tick(now uint64) {
	s.n.catalog.Tick(now)
	s.n.locator.Tick(now)
}

func (s clusterSide) Nodes() (ids []raft.NodeID) {
	for _, m := range s.n.Cluster().Nodes {
		ids = append(ids, m.ID)
	}
	return ids
}

func (s clusterSide) DelaysVote(group raft.GroupID, m *raft.Message) bool {
	return s.n.controller.MayHaveBeenRecovered(group, m)
}

func (s clusterSide) AwaitMembers(ctx context.Context, r *replica.Replica) {
	s.n.catalog.AwaitCatalogMembers(ctx, []*replica.Replica{r})
}

func (s clusterSide) MayHavePeers(newest raft.ConfigurationEntry) bool {
	return s.n.identity.MayHavePeers(newest)
}

func (s clusterSide) PrepareReplica(g model.HeldGroup) (created bool, err error) {
	return s.n.catalog.PrepareReplica(g)
}

func (s clusterSide) OpenLog(o ledger.Options, g model.HeldGroup) (*ledger.Ledger, error) {
	return s.n.identity.OpenLedger(o, g)
}

func (s clusterSide) CheckRelease(h transport.Hello) error { return s.n.catalog.CheckRelease(h) }

func (s clusterSide) ClusterFileChanged() { s.n.catalog.Announce() }

func (s clusterSide) Greeted(h transport.Hello, member bool) { s.n.locator.NoteGreeting(h, member) }

func (s clusterSide) Admitted() { s.n.locator.NoteAdmitted() }

func (s clusterSide) Fenced(by identity.ID) { s.n.joining.KeepFence(by) }

func (s clusterSide) Waiting() error { return s.n.joining.Waiting() }

func (s clusterSide) AddressRecorded(address string) { s.n.locator.NoteOwnAddress(address) }
