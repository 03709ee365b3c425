package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	bolt "go.etcd.io/bbolt"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// asProgram makes the test binary run main.
const asProgram = "BBOLT_EXAMPLE_MAIN"

// userCount takes several batches of a load.
const userCount = 1000

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	m.Run()
}

// edit writes to a bucket as the old service would. An empty value deletes its key.
func edit(t *testing.T, file, name string, values map[string]string) {
	t.Helper()
	db, err := bolt.Open(file, 0o600, nil)
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, db.Update(func(tx *bolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists([]byte(name))
		require.NoError(t, err)
		for key, value := range values {
			if value == "" {
				require.NoError(t, bucket.Delete([]byte(key)))
			} else {
				require.NoError(t, bucket.Put([]byte(key), []byte(value)))
			}
		}
		return nil
	}))
}

func oldDatabase(t *testing.T) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "old.db")
	values := map[string]string{}
	for i := range userCount {
		values[fmt.Sprintf("u%03d", i)] = fmt.Sprintf(`{"Name":"user %d","Team":"red"}`, i)
	}
	edit(t, file, "users", values)
	edit(t, file, "teams", map[string]string{"red": `{"Plan":"free"}`})
	return file
}

func withStore(t *testing.T, dir string, use func(context.Context, *kv.Store)) {
	t.Helper()
	store, err := kv.Open(kv.Options{Dir: dir, Engine: kv.Pebble})
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close()) }()
	use(t.Context(), store)
}

func TestAMoveCanBeInterruptedAndRepeated(t *testing.T) {
	t.Parallel()
	file, dir := oldDatabase(t), t.TempDir()
	edit(t, file, "users", map[string]string{"u600": `{"Name":"x","Phone":"1"}`})
	err := moveFile(t.Context(), file, dir)
	require.ErrorContains(t, err, `bucket "users", key "u600"`)
	require.ErrorContains(t, err, "Phone")
	withStore(t, dir, func(ctx context.Context, store *kv.Store) {
		_, err := users.On(store).Get(ctx, "u000")
		require.NoError(t, err, "the table is half loaded")
		require.Error(t, requireMoved(ctx, store))
	})

	edit(t, file, "users", map[string]string{"u000": "", "u600": `{"Name":"user 600","Team":"red"}`})
	require.NoError(t, moveFile(t.Context(), file, dir))
	withStore(t, dir, func(ctx context.Context, store *kv.Store) {
		require.NoError(t, requireMoved(ctx, store))
		_, err := users.On(store).Get(ctx, "u000")
		require.ErrorIs(t, err, kv.ErrNotFound, "the old service has deleted it between the attempts")
		for i := 1; i < userCount; i++ {
			user, err := users.On(store).Get(ctx, fmt.Sprintf("u%03d", i))
			require.NoError(t, err)
			require.Equal(t, User{Name: fmt.Sprint("user ", i), Team: "red"}, user)
		}
		require.NoError(t, teams.On(store).Put(ctx, "red", Team{Plan: "paid"}))
	})

	require.NoError(t, moveFile(t.Context(), file, dir))
	withStore(t, dir, func(ctx context.Context, store *kv.Store) {
		team, err := teams.On(store).Get(ctx, "red")
		require.NoError(t, err)
		require.Equal(t, "paid", team.Plan, "a complete move is not repeated")
	})

	edit(t, file, "users", map[string]string{"u001": ""})
	require.ErrorContains(t, moveFile(t.Context(), file, dir), "has changed since it was moved")
}

func TestAMoveRefusesAFileThatIsInUseOrHasOtherBuckets(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "old.db")
	require.ErrorIs(t, moveFile(t.Context(), file, t.TempDir()), os.ErrNotExist)
	running, err := bolt.Open(file, 0o600, nil)
	require.NoError(t, err)
	require.ErrorContains(t, moveFile(t.Context(), file, t.TempDir()), "needs the old service to be stopped")
	require.NoError(t, running.Close())
	require.ErrorContains(t, moveFile(t.Context(), file, t.TempDir()), `no bucket "users"`)
	edit(t, file, "invoices", map[string]string{"i1": "{}"})
	require.ErrorContains(t, moveFile(t.Context(), file, t.TempDir()), `a bucket "invoices"`)
}

// replica has the settings of one process.
type replica struct {
	env  []string
	http string
}

func threeReplicas(t *testing.T) (replicas [3]replica) {
	seeds := []string{testproc.Address(t), testproc.Address(t), testproc.Address(t)}
	secret := rand.Text() + rand.Text()
	for i := range replicas {
		address := testproc.Address(t)
		replicas[i] = replica{http: address, env: []string{
			asProgram + "=1", "DIR=" + t.TempDir(), "LISTEN=" + seeds[i], "SEEDS=" + strings.Join(seeds, ","),
			"SECRET=" + secret, "HTTP=" + address,
		}}
	}
	return replicas
}

func (r replica) start(t *testing.T, args ...string) *testproc.Process {
	t.Helper()
	program, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), r.env...)
	return testproc.Start(t, cmd)
}

// await waits until the replica answers a request with 200, and returns the body.
func (r replica) await(t *testing.T, path string) (body string) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		response, err := http.Get("http://" + r.http + path)
		require.NoError(t, err)
		defer response.Body.Close()
		require.Equal(t, http.StatusOK, response.StatusCode)
		data, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		body = string(data)
	}, time.Minute, 50*time.Millisecond)
	return body
}

func TestTheRowsOutliveTheNodeThatMovedThem(t *testing.T) {
	t.Parallel()
	file, replicas := oldDatabase(t), threeReplicas(t)
	require.NoError(t, replicas[0].start(t, "move", file).Wait())
	// The empty replicas start first, and must not form a cluster of their own.
	replicas[2].start(t, "serve")
	replicas[1].start(t, "serve")
	first := replicas[0].start(t, "serve")
	for _, r := range replicas {
		r.await(t, "/readyz")
	}
	first.Kill()
	for _, r := range replicas[1:] {
		require.JSONEq(t, `{"Name":"user 999","Team":"red"}`, r.await(t, "/users/u999"))
		require.JSONEq(t, `{"Plan":"free"}`, r.await(t, "/teams/red"))
	}
	require.Error(t, replicas[0].start(t, "move", file).Wait(), "the directory now belongs to a cluster")
}

func TestAHalfLoadedStoreIsNotServed(t *testing.T) {
	t.Parallel()
	file, first := oldDatabase(t), threeReplicas(t)[0]
	edit(t, file, "teams", map[string]string{"blue": "not JSON"})
	require.Error(t, first.start(t, "move", file).Wait())
	service := first.start(t, "serve")
	select {
	case <-service.Done():
	case <-time.After(time.Minute):
		t.Fatal("the service is still running")
	}
	require.Error(t, service.Wait())
	require.Contains(t, service.Output(), "this store has no complete move")
}
