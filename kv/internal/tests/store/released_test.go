package store_test

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// TestDataOfAReleasedEmbeddedStoreOpens opens what release 0.3 wrote with each engine: a node's
// directory, its backup archive, and a directory that was restored from the archive. All three hold
// what contents.txt lists. The Pebble node was closed, and the B-tree node was not.
func TestDataOfAReleasedEmbeddedStoreOpens(t *testing.T) {
	t.Parallel()
	files, err := zip.OpenReader("testdata/released-5f15072.zip")
	require.NoError(t, err)
	t.Cleanup(func() { files.Close() })
	for name, engine := range map[string]kv.EngineKind{"pebble": kv.Pebble, "btree": kv.BTree} {
		want, err := fs.ReadFile(files, name+"/contents.txt")
		require.NoError(t, err)
		for _, kind := range []string{"node", "restored", "archive"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				source, err := fs.Sub(files, name+"/"+kind)
				require.NoError(t, err)
				dir := t.TempDir()
				require.NoError(t, os.CopyFS(dir, source))
				if kind == "archive" {
					from := archive.New(archive.Dir(dir), archive.Options{})
					dir = filepath.Join(t.TempDir(), "node")
					// MinRevision makes the restore independent of this machine's clock.
					opts := kv.RestoreArchiveOptions{Dir: dir, MinRevision: 1 << 20}
					_, err := kv.RestoreArchive(t.Context(), from, opts)
					require.NoError(t, err)
				}
				s := openReleased(t, dir, engine)

				var got strings.Builder
				listReleasedTables(t, s, &got)
				listReleasedStreams(t, s, &got)
				listReleasedGroups(t, s, &got)
				require.Equal(t, string(want), got.String())
				changeReleasedTable(t, s)
			})
		}
	}
}

func openReleased(t *testing.T, dir string, engine kv.EngineKind) *kv.Store {
	const segmentSize = 1 << 20
	counter := fsm.Factory(func() *releasedCounter { return new(releasedCounter) })
	opts := kv.Options{
		Dir: dir, Engine: engine, Logger: slog.New(slog.DiscardHandler),
		Groups: []kv.GroupOptions{kv.LogGroup(2, "events"), kv.MachineGroup(3, "counter", counter)},
	}
	opts.GroupOptions.SegmentSize = segmentSize
	for i := range opts.Groups {
		opts.Groups[i].SegmentSize = segmentSize
	}
	s, err := kv.Open(opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

type releasedJob struct {
	Email, State string
	Cost         int
	Tags         []string
	Due          time.Time
	Extra        map[string]float64
	Raw          []byte
}

type releasedRun struct {
	Job     string
	Attempt int
	Done    bool
	At      time.Time
	ID      [2]byte
}

var (
	releasedJobs    = table.New[string, releasedJob]("jobs")
	releasedByState = table.Index(releasedJobs, "state", func(j releasedJob) string { return j.State })
	releasedByCost  = table.Index(releasedJobs, "cost", func(j releasedJob) int { return j.Cost })
	releasedByEmail = table.UniqueIndex(releasedJobs, "email", func(j releasedJob) string { return j.Email })
	releasedByTag   = table.MultiIndex(releasedJobs, "tag", func(j releasedJob) []string { return j.Tags })
	releasedRuns    = table.NewWith[releasedRun, []int]("runs", table.Options{Codec: table.JSON{}})
)

type releasedCounter struct{ Sum, Entries int }

func (c *releasedCounter) Apply(e fsm.Entry) ([]byte, error) {
	n, err := strconv.Atoi(string(e.Body))
	if err != nil {
		return nil, fsm.ErrRejected
	}
	c.Sum += n
	c.Entries++
	return nil, nil
}

func (c *releasedCounter) Snapshot(w io.Writer) error { return json.NewEncoder(w).Encode(c) }
func (c *releasedCounter) Restore(r io.Reader) error  { return json.NewDecoder(r).Decode(c) }

func listReleasedTables(t *testing.T, s kv.DB, w io.Writer) {
	ctx := t.Context()
	for row, err := range releasedJobs.Query().Rows(ctx, s) {
		require.NoError(t, err)
		job, err := releasedJobs.On(s).Get(ctx, row.Key) // this also checks how keys are encoded
		require.NoError(t, err)
		job.Due = job.Due.UTC()
		fmt.Fprintf(w, "job %q %+v\n", row.Key, job)
	}
	for row, err := range releasedRuns.Query().Rows(ctx, s) {
		require.NoError(t, err)
		run, err := releasedRuns.On(s).Get(ctx, row.Key)
		require.NoError(t, err)
		fmt.Fprintf(w, "run %+v %v\n", row.Key, run)
	}
	for row, err := range releasedByState.Where("queued").Rows(ctx, s) {
		require.NoError(t, err)
		fmt.Fprintf(w, "queued %q\n", row.Key)
	}
	for row, err := range releasedByCost.Query().From(-5).To(5).Reverse().Rows(ctx, s) {
		require.NoError(t, err)
		fmt.Fprintf(w, "cheap %q\n", row.Key)
	}
	all, err := releasedByTag.Where("all").Count(ctx, s)
	require.NoError(t, err)
	some, err := releasedByTag.Where("t1").Count(ctx, s)
	require.NoError(t, err)
	row, err := releasedByEmail.Where("u7@example.com").First(ctx, s)
	require.NoError(t, err)
	fmt.Fprintf(w, "tags %d %d\nemail %q\n", all, some, row.Key)
}

func listReleasedStreams(t *testing.T, s *kv.Store, w io.Writer) {
	list, err := s.Streams(t.Context(), model.StreamListOptions{})
	require.NoError(t, err)
	for _, in := range list.Streams {
		fmt.Fprintf(w, "stream %q %d [%d,%d) %v %d\n",
			in.Name, in.Generation, in.First, in.Next, in.Retention.KeepFor, in.Retention.KeepBytes)
		sum := sha256.New()
		for at := in.First; at < in.Next; {
			page, err := s.Stream(in.Name).Read(t.Context(), model.StreamReadOptions{Offset: at})
			require.NoError(t, err)
			require.NotEmpty(t, page.Messages)
			for _, m := range page.Messages {
				fmt.Fprintf(sum, "%d %d %d %q %q\n", m.Offset, m.Revision, m.Time.UnixNano(), m.Key, m.Body)
				for _, h := range m.Headers {
					fmt.Fprintf(sum, "%q %q\n", h.Name, h.Value)
				}
				at++
			}
		}
		fmt.Fprintf(w, "messages of %q %x\n", in.Name, sum.Sum(nil))
	}
	for c, err := range stream.Consumers(t.Context(), s, "") {
		require.NoError(t, err)
		fmt.Fprintf(w, "consumer %q %q offset %d lag %d\n", c.Stream, c.Name, c.Offset, c.Lag)
	}
}

// listReleasedGroups lists the log, the state machine and the store's plain keys.
func listReleasedGroups(t *testing.T, s *kv.Store, w io.Writer) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // Records waits for missing entries
	defer cancel()
	entries := 0
	for r, err := range s.CommitLog("events").Records(ctx, model.FollowOptions{}) {
		require.NoError(t, err)
		fmt.Fprintf(w, "entry %d %d %d %.6x\n", r.Index, r.Position, r.Time.UnixNano(), sha256.Sum256(r.Body))
		entries++
		if entries == 60 {
			break
		}
	}
	counter, err := fsm.Attach[*releasedCounter](s.Host().Group("counter"))
	require.NoError(t, err)
	require.NoError(t, counter.Read(ctx, func(c *releasedCounter) error {
		fmt.Fprintf(w, "counter %+v\n", *c)
		return nil
	}))
	revenue, err := s.Get(ctx, []byte("revenue"))
	require.NoError(t, err)
	kept, err := s.Get(ctx, []byte("kept"))
	require.NoError(t, err)
	fmt.Fprintf(w, "revenue %s kept %s\n", revenue.Value, kept.Value)
}

// changeReleasedTable checks that the stored indexes and leases still govern writes.
func changeReleasedTable(t *testing.T, s *kv.Store) {
	ctx := t.Context()
	jobs := releasedJobs.On(s)
	twin := releasedJob{Email: "u7@example.com"}
	require.ErrorIs(t, jobs.Put(ctx, "twin", twin), table.ErrDuplicate)
	require.NoError(t, jobs.Delete(ctx, "job é! 07"))
	require.NoError(t, jobs.Put(ctx, "twin", twin))

	leases, err := s.Leases(ctx)
	require.NoError(t, err)
	for _, lease := range leases {
		if lease.TTL == 1000*time.Hour {
			require.NoError(t, s.Revoke(ctx, lease.ID))
		}
	}
	_, err = jobs.Get(ctx, "expiring")
	require.ErrorIs(t, err, kv.ErrNotFound)
	require.NoError(t, releasedByState.Verify(ctx, s))
	require.NoError(t, releasedByCost.Verify(ctx, s))
	require.NoError(t, releasedByEmail.Verify(ctx, s))
	require.NoError(t, releasedByTag.Verify(ctx, s))
}
