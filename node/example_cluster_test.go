package node_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

// openLogs opens the logs that the cluster places on this node, until ctx is done. Every node runs it.
func openLogs(ctx context.Context, n *node.Node) {
	opened := map[node.HeldGroup]bool{}
	for {
		changed := n.ClusterChanged()
		for _, g := range n.Cluster().Groups {
			if g.Local && g.Placement != nil && !opened[g.HeldGroup] {
				openLog(n, g)
				opened[g.HeldGroup] = true
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func openLog(n *node.Node, g node.ClusterGroup) {
	keep, err := time.ParseDuration(g.Placement.Settings) // The program decides what the settings mean.
	if err != nil {
		log.Fatal(err)
	}
	group, err := n.OpenGroup(node.GroupOptions{ID: g.ID, Name: g.Name, SegmentSize: g.SegmentSize, KeepFor: keep})
	if err != nil {
		log.Fatal(err)
	}
	if why := group.Starting(); why != nil {
		slog.Debug("the log does not serve yet", "log", g.Name, "why", why)
	}
}

// Create a log on a running cluster. With package kv, the host opens the replicas for you.
func ExampleNode_CreateGroup() {
	dir, err := os.MkdirTemp("", "node-example-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Open(node.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	if _, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "orders"}); err != nil {
		log.Fatal(err)
	}
	var opener sync.WaitGroup
	defer opener.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	opener.Go(func() { openLogs(ctx, n) })

	g, err := n.CreateGroup(ctx, node.NewGroup{Name: "events", Placement: node.Placement{Replicas: 1, Settings: "24h"}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(g.Name, "has", len(g.Members.Voters()), "of", g.IntendedVoters, "voters; starting:", g.Starting)

	cluster, err := n.ReadCluster(ctx) // On any node, the result now includes the log.
	if err := errors.Join(err, cluster.Waiting, cluster.Failed); err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(cluster.Groups), "groups, recorded on", cluster.Catalog.Voters(), "conflicts:", cluster.Conflicts)
	unfit := func(x node.ClusterNode) bool { return !x.Voter || x.ReplacedBy != "" }
	for _, x := range slices.DeleteFunc(cluster.Nodes, unfit) {
		fmt.Println(x.ID, "can take more logs; it has a peer port:", x.Address != "")
	}
	// Output:
	// events has 1 of 1 voters; starting: false
	// 2 groups, recorded on [n1] conflicts: []
	// n1 can take more logs; it has a peer port: false
}
