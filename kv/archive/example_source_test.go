package archive_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// withoutScratch is a Source that leaves out scratch groups: those that were created with one replica.
type withoutScratch struct{ archive.Source }

func isScratch(p *archive.Placement) bool { return p != nil && p.Replicas == 1 }

func (s withoutScratch) Describe(ctx context.Context) (archive.Cluster, error) {
	cluster, err := s.Source.Describe(ctx)
	// They stay in cluster.Existing, or the archive would record them as dropped.
	cluster.Groups = slices.DeleteFunc(cluster.Groups, func(g archive.GroupState) bool { return isScratch(g.Placement) })
	fmt.Println("copying", len(cluster.Groups), "of", len(cluster.Existing), "groups")
	if !cluster.AsOf.IsZero() {
		fmt.Println("writes may be missing after", cluster.AsOf)
	}
	return cluster, err
}

// Wrap a source to choose what is backed up.
func ExampleSource() {
	ctx := context.Background()
	dir := must(os.MkdirTemp("", "archive"))
	defer os.RemoveAll(dir)
	store := must(kv.Open(kv.Options{
		Dir:       filepath.Join(dir, "data"),
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})},
		Logger:    slog.New(slog.DiscardHandler),
	}))
	defer store.Close()
	c := must(client.Open(client.Options{Endpoints: []string{store.Host().Addr("client")}}))
	defer c.Close()
	must(c.CreateGroup(ctx, client.NewGroup{Name: "cache", Replicas: 1}))

	source := c.Source()
	defer source.Close()
	backups := archive.New(archive.Dir(filepath.Join(dir, "backups")), archive.Options{})
	for _, g := range must(backups.Backup(ctx, withoutScratch{source}, archive.BackupOptions{})).Groups {
		fmt.Println("copied", g.Name)
	}
	// Output:
	// copying 1 of 2 groups
	// copied kv
}
