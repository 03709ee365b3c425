package archive_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// archivedHost returns a host with the stores "kv" and "acme", and an archive with one backup of it.
func archivedHost(ctx context.Context) (host *kv.Host, backups *archive.Archive, done func()) {
	dir := must(os.MkdirTemp("", "archive"))
	store := must(kv.Open(kv.Options{Dir: filepath.Join(dir, "data"), Logger: slog.New(slog.DiscardHandler)}))
	host = store.Host()
	must(host.CreateGroup(ctx, kv.NewGroup{Name: "acme", Replicas: 1}))
	must(host.Store("acme").Put(ctx, []byte("plan"), []byte("gold")))
	backups = archive.New(archive.Dir(filepath.Join(dir, "backups")), archive.Options{})
	must(host.Backup(ctx, backups, archive.BackupOptions{}))
	return host, backups, func() {
		store.Close()
		os.RemoveAll(dir)
	}
}

// Back up on a schedule of your own. For continuous backups, set kv.Options.Archive instead.
func Example() {
	ctx := context.Background()
	host, backups, done := archivedHost(ctx)
	defer done()
	const keep = 7 * 24 * time.Hour

	// Every hour, prune and look for lost files.
	must(backups.PruneAs(ctx, must(host.Cluster(ctx)).ID, keep))
	_, damage := backups.Check(ctx)

	// Every minute, copy the new entries.
	result, err := host.Backup(ctx, backups, archive.BackupOptions{
		SkipCheck:  damage == nil, // otherwise the backup finds and replaces what was lost
		RenewAfter: keep / 2,      // so that the bucket may expire files at twice keep
	})
	if errors.Is(err, archive.ErrNotHeld) {
		fmt.Println("run this on the other nodes too:", err)
	} else if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(result.Groups), "groups, damage:", result.Damage)
	// Output: 2 groups, damage: []
}

// List what an archive can restore.
func ExampleArchive_Open() {
	ctx := context.Background()
	host, backups, done := archivedHost(ctx)
	defer done()
	if err := host.DropGroup(ctx, "acme"); err != nil {
		log.Fatal(err)
	}
	must(host.Backup(ctx, backups, archive.BackupOptions{}))

	catalog := must(backups.Open(ctx))
	ours := archive.Cluster{Lineage: must(host.Cluster(ctx)).Lineage}
	if err := catalog.CheckSource(ctx, nil, ours); err != nil {
		log.Fatal(err) // it is an unrelated cluster's archive
	}
	for _, series := range catalog.Series {
		fmt.Println("by the current owner:", slices.Equal(series.Lineage, catalog.Lineage))
		fmt.Println("has writes of the last hour:", time.Since(series.Changed) < time.Hour)
		for _, g := range series.Groups {
			fmt.Println(g.Name, "created at run time:", g.Placement != nil, "dropped:", !g.Dropped.IsZero())
		}
	}
	// Output:
	// by the current owner: true
	// has writes of the last hour: true
	// kv created at run time: false dropped: false
	// acme created at run time: true dropped: true
}

// Rehearse the restore of one tenant.
func Example_restore() {
	ctx := context.Background()
	_, backups, done := archivedHost(ctx)
	defer done()
	dir := must(os.MkdirTemp("", "rehearsal"))
	defer os.RemoveAll(dir)

	restored := must(kv.RestoreArchive(ctx, backups, kv.RestoreArchiveOptions{
		Dir:        dir,
		Groups:     []string{"kv", "acme"},
		UsersStore: "kv", // its users protect the other groups
		Rehearsal:  true,
	}))
	for _, g := range restored.Groups {
		fmt.Println(g.Name, "must be in the node's settings:", g.Placement == nil)
	}
	fmt.Println("missing:", restored.Missing, "stale:", restored.Stale, "damaged files:", restored.Damaged)
	// Output:
	// kv must be in the node's settings: true
	// acme must be in the node's settings: false
	// missing: [] stale: [] damaged files: []
}

// Find an intact snapshot of one group, without restoring a node.
func ExampleSeries_Read() {
	ctx := context.Background()
	_, backups, done := archivedHost(ctx)
	defer done()
	readSnapshot := func(r *archive.Reader) (err error) {
		chunks := r.Chunks(ctx)
		defer chunks.Close()
		for err == nil {
			_, err = chunks.Next()
		}
		return err
	}

	series := must(backups.Open(ctx)).Only("acme").Series[0]
	r := must(series.Read(ctx, archive.Target{
		Group:      "acme",
		GroupID:    series.Groups[0].ID, // several groups may have had the name
		Time:       time.Now().Add(time.Hour),
		AllowStale: true, // accept backups that end before Time
	}))[0]
	for err := readSnapshot(r); err != io.EOF; err = readSnapshot(r) {
		if err := r.FallBack(ctx, err); err != nil {
			log.Fatal(err) // no older snapshot can replace it
		}
	}
	// This is the form that node.Restore takes.
	placement := node.Placement{Replicas: r.Placement.Replicas, Settings: string(r.Placement.Settings)}
	fmt.Println(r.Name, "replicas:", placement.Replicas, "retired:", r.Omitted)
	fmt.Println("stale:", r.Stale, "damaged files:", r.Damaged)
	// Output:
	// acme replicas: 1 retired: false
	// stale: true damaged files: []
}
