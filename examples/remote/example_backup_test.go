package remote_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/archive"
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
func Example_backupSource() {
	ctx := context.Background()
	c, stop := connect()
	defer stop()
	if _, err := c.CreateGroup(ctx, client.NewGroup{Name: "cache", Replicas: 1}); err != nil {
		log.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "archive")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	source := c.Source()
	defer source.Close()
	backups := archive.New(archive.Dir(dir), archive.Options{})
	result, err := backups.Backup(ctx, withoutScratch{source}, archive.BackupOptions{})
	if err != nil {
		log.Fatal(err)
	}
	for _, g := range result.Groups {
		fmt.Println("copied", g.Name)
	}
	// Output:
	// copying 2 of 3 groups
	// copied kv
	// copied log
}
