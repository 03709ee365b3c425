package integration_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// The test copies in the order of "Copy an archive" in the manual, with backups and a prune after each step.
func TestTheManualsCopyOfALiveArchiveIsComplete(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations/backup.md")
	require.NoError(t, err)
	line := regexp.MustCompile(`(?m)^copy (.* && copy .*)$`).FindStringSubmatch(string(page))
	require.NotNil(t, line)
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Groups = o.Groups[:1] }})
		from, to := archive.Dir(t.TempDir()), archive.Dir(t.TempDir())
		live := archive.New(from, archive.Options{})
		passMinute := func() (pruned int) {
			for i := range 3 {
				time.Sleep(20 * time.Second)
				_, err := c.Store(0).Put(ctx, []byte("key"), []byte("value"))
				require.NoError(t, err)
				_, err = c.Host(0).Backup(ctx, live, archive.BackupOptions{Full: i == 0})
				require.NoError(t, err)
			}
			result, err := live.Prune(ctx, 5*time.Minute) // longer than the copy takes
			require.NoError(t, err)
			return result.Files
		}
		for range 6 {
			passMinute()
		}
		for part := range strings.SplitSeq(line[1], " && copy ") {
			copyFiles(t, from, to, part)
			require.NotZero(t, passMinute())
		}

		_, err := archive.New(to, archive.Options{}).Verify(ctx)
		require.NoError(t, err)
		trial := kvtest.NewWith(t, 1, kvtest.Options{Voters: 1, Configure: func(_ int, o *kv.HostOptions) {
			o.Archive = kv.ArchiveOptions{Storage: to, RestoreIfEmpty: true}
		}})
		item, err := trial.Store(0).Get(ctx, []byte("key"))
		require.NoError(t, err)
		require.Equal(t, "value", string(item.Value))
	})
}

func copyFiles(t *testing.T, from, to archive.Storage, prefix string) {
	names, err := from.List(t.Context(), ".")
	require.NoError(t, err)
	for _, name := range names {
		if strings.HasPrefix(name, prefix) {
			data, err := from.Get(t.Context(), name)
			require.NoError(t, err)
			require.NoError(t, to.Put(t.Context(), name, data))
		}
	}
}
