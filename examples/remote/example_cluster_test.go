package remote_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// Create a store, and audit the cluster for data that is unprotected or has a single copy.
func Example_audit() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "audit")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ports := []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})}
	store, err := kv.Open(kv.Options{Dir: dir, Frontends: ports, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	c, err := client.Open(client.Options{Endpoints: []string{store.Host().Addr("client")}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if _, err := c.CreateGroup(ctx, client.NewGroup{Name: "acme"}); err != nil {
		log.Fatal(err)
	}

	nodes, err := c.Status(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, n := range nodes {
		if n.Reachable && !n.Report.Auth {
			fmt.Println(n.ID, "serves anonymous clients")
		}
	}
	cluster, err := c.Cluster(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, g := range unreplicated(cluster) {
		fmt.Println(g.Name, "is only on", g.Voters)
	}
	// Output:
	// n1 serves anonymous clients
	// kv is only on [n1]
	// acme is only on [n1]
}

func unreplicated(cluster client.ClusterInfo) []client.GroupInfo {
	return slices.DeleteFunc(cluster.Groups, func(g client.GroupInfo) bool { return len(g.Voters)+len(g.Learners) > 1 })
}
