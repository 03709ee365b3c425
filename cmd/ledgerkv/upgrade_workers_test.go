//go:build upgrade

package main

import (
	"flag"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var (
	releasedWorker = flag.String("released-worker", "", "testdata/worker/main.go, built with the last release")
	currentWorker  = flag.String("worker", "", "testdata/worker, built with this library")
)

// sharedAttempts is far more than a job needs that can succeed on one of two instances.
const sharedAttempts = 30

// sharedTask is the type task of testdata/worker.
type sharedTask struct {
	ID, Kind string
	Due      int64
	Gate     string
}

// sharedConsumer has one released and one new instance, and knows what they should have done.
type sharedConsumer struct {
	t        *testing.T
	db       *client.Client
	endpoint string
	running  map[string]*proc

	jobs int
	// These are the expected keys below commits/, order/ and snoozed/.
	commits, order, snoozed map[string]string
	rejected                []string
}

func newSharedConsumer(t *testing.T) *sharedConsumer {
	require.NotEmpty(t, *releasedWorker, "pass the programs with -released-worker and -worker")
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
	m.server(1, "n1")
	c := &sharedConsumer{t: t, endpoint: m.port(1, 1), running: map[string]*proc{},
		commits: map[string]string{}, order: map[string]string{}, snoozed: map[string]string{}}
	session{t: t, endpoints: c.endpoint}.good("put", "ready", "yes")
	var err error
	c.db, err = client.Open(client.Options{Endpoints: []string{c.endpoint}})
	require.NoError(t, err)
	t.Cleanup(func() { c.db.Close() })
	return c
}

// TestWorkersShareAConsumer lets each side create the consumer, schedule for both, and take over from the other after
// a SIGKILL.
func TestWorkersShareAConsumer(t *testing.T) {
	t.Run("released first", func(t *testing.T) { shareAConsumer(t, "released", "new") })
	t.Run("new first", func(t *testing.T) { shareAConsumer(t, "new", "released") })
}

func shareAConsumer(t *testing.T, first, second string) {
	c := newSharedConsumer(t)
	c.start(first)
	for turn, sides := range [][2]string{{first, second}, {second, first}, {first, second}} {
		scheduler, other := sides[0], sides[1]
		c.await(scheduler+" schedules alone", func(i stream.ConsumerInfo) bool {
			return i.Active == scheduler && i.Instances == 1
		})
		c.start(other)
		c.await("both run", func(i stream.ConsumerInfo) bool { return i.Instances == 2 })
		c.check() // The jobs that the last scheduler has left.

		before := c.read("by/")
		rejected := c.enqueue("")
		c.check()
		for _, side := range sides {
			require.NotEqual(t, before[side], c.read("by/")[side], "%s has given %s no job", scheduler, side)
		}
		if scheduler == "new" {
			require.Equal(t, "1", c.read("rejected/")[rejected], "the runs of a job that has failed permanently")
		}
		c.await(scheduler+" still schedules", func(i stream.ConsumerInfo) bool { return i.Active == scheduler })
		t.Logf("%s has scheduled: %d jobs so far, commits by %v", scheduler, c.jobs, c.read("by/"))
		if turn == 0 {
			require.Equal(t, first == "new", c.hasOwnKey(rejected), "whether the key includes the consumer")
		}
		if turn == 2 {
			c.resendDeadLetters()
			return
		}

		gate := fmt.Sprint("gate-", turn)
		c.enqueue(gate)
		c.running[scheduler].line(t, "holding "+gate)
		c.kill(scheduler)
		c.open(gate)
	}
}

// TestWorkersShareAConsumerAfterARollback runs the sides in turn. The released one may refuse only a job whose key it
// can't know.
func TestWorkersShareAConsumerAfterARollback(t *testing.T) {
	t.Run("Work", func(t *testing.T) {
		c := newSharedConsumer(t)
		c.start("new")
		dead := c.append(sharedTask{Kind: "rejected"})
		c.append(sharedTask{Kind: "held", Gate: "gate"})
		c.running["new"].line(t, "holding gate")
		c.await("a dead letter", func(i stream.ConsumerInfo) bool { return i.Dead == 1 })
		c.kill("new")
		c.start("released")
		c.running["released"].logged(t, "upgrade this program")

		c.open("gate")
		c.start("new")
		c.await("the job has ended", func(i stream.ConsumerInfo) bool { return i.Lag == 0 })
		c.kill("new")
		c.start("released")
		c.resendDeadLetters()
		require.True(t, c.hasOwnKey(dead))
		c.await("the old keys are back", func(i stream.ConsumerInfo) bool { return i.OldKeys })
	})
	t.Run("Consume", func(t *testing.T) {
		c := newSharedConsumer(t)
		c.append(sharedTask{Kind: "rejected"})
		c.start("new", "-consume")
		c.await("a failure", func(i stream.ConsumerInfo) bool { return i.Failures > 0 })
		c.kill("new")
		c.start("released", "-consume")
		c.running["released"].logged(t, "reset or delete the consumer")

		require.NoError(t, stream.MoveConsumer(patient(t), c.db, "tasks", "shared", 1))
		c.append(sharedTask{})
		c.start("released", "-consume")
		c.await("it runs with the old keys", func(i stream.ConsumerInfo) bool { return i.Offset == 2 && i.OldKeys })
		c.checkKeys()
	})
}

func (c *sharedConsumer) kill(side string) {
	c.running[side].signal(c.t, syscall.SIGKILL)
	c.running[side].end(c.t)
}

func (c *sharedConsumer) open(gate string) {
	_, err := c.db.Put(patient(c.t), []byte(gate), nil)
	require.NoError(c.t, err)
}

// append adds one job, which check does not expect, and returns its ID.
func (c *sharedConsumer) append(task sharedTask) string {
	c.jobs++
	task.ID = strconv.Itoa(c.jobs)
	require.NoError(c.t, kv.Update(patient(c.t), c.db, func(tx *kv.Tx) error {
		stream.New[sharedTask]("tasks").Append(tx, task)
		return nil
	}))
	return task.ID
}

// resendDeadLetters lets the dead letters fail again, and checks their keys.
func (c *sharedConsumer) resendDeadLetters() {
	resent, err := stream.ResendAll(patient(c.t), c.db, "tasks", "shared", nil)
	require.NoError(c.t, err)
	c.await("the letters are dead again", func(i stream.ConsumerInfo) bool { return i.Dead == uint64(resent) })
	c.checkKeys()
}

// checkKeys checks that all attempts at a job have had one idempotency key.
func (c *sharedConsumer) checkKeys() {
	seen := map[string]bool{}
	for name := range c.read("keys/") {
		id, _, _ := strings.Cut(name, "/")
		require.False(c.t, seen[id], "job %s has had two keys", id)
		seen[id] = true
	}
	require.Len(c.t, seen, c.jobs)
}

// hasOwnKey reports whether a job has had the key that includes the consumer.
func (c *sharedConsumer) hasOwnKey(id string) bool {
	number, _ := strconv.ParseUint(id, 10, 64)
	page, err := c.db.ReadStream(patient(c.t), "tasks", kv.StreamReadOptions{Offset: number - 1, Limit: 1})
	require.NoError(c.t, err)
	message := page.Messages[0]
	message.Consumer = "shared"
	_, found := c.read("keys/" + id + "/")[message.IdempotencyKey()]
	return found
}

func (c *sharedConsumer) start(side string, flags ...string) {
	program := map[string]string{"released": *releasedWorker, "new": *currentWorker}[side]
	flags = append(flags, "-endpoint", c.endpoint, "-instance", side, "-max-attempts", strconv.Itoa(sharedAttempts))
	c.running[side] = startCommand(c.t, exec.Command(program, flags...))
}

func (c *sharedConsumer) await(what string, holds func(stream.ConsumerInfo) bool) {
	eventually(c.t, what, func() bool {
		for info, err := range stream.Consumers(c.t.Context(), c.db, "tasks") {
			require.NoError(c.t, err)
			return holds(info)
		}
		return false
	})
}

// enqueue adds jobs of every kind, and returns the ID of the one that fails permanently. If there is a gate, the
// last jobs wait for it, and there are enough of them to occupy both instances.
func (c *sharedConsumer) enqueue(gate string) (rejected string) {
	type job struct {
		task sharedTask
		opts []stream.AppendOption
	}
	var jobs []job
	add := func(kind, key string) string {
		c.jobs++
		j := job{sharedTask{ID: strconv.Itoa(c.jobs), Kind: kind, Gate: gate}, []stream.AppendOption{stream.Key(key)}}
		id := j.task.ID
		switch kind {
		case "delayed":
			j.task.Due = time.Now().Add(time.Second).UnixNano()
			j.opts = append(j.opts, stream.After(time.Second))
		case "snoozed":
			c.snoozed[id] = "1"
		}
		jobs = append(jobs, j)
		if kind == "rejected" {
			c.rejected = append(c.rejected, id)
			return id
		}
		c.commits[id] = "1"
		if key != "" {
			c.order[key] += id + " "
		}
		return id
	}
	add("snoozed", "a")
	rejected = add("rejected", "b")
	for range 5 {
		add("delayed", "")
		add("flaky", "")
		add("flaky", "c")
		for _, key := range []string{"a", "b", "c", "d", "", "", "", "", "", ""} {
			add("plain", key)
		}
	}
	for i := 0; gate != "" && i < 12; i++ {
		add("held", fmt.Sprint("held-", i))
		add("plain", fmt.Sprint("held-", i))
	}
	require.NoError(c.t, kv.Update(patient(c.t), c.db, func(tx *kv.Tx) error {
		for _, j := range jobs {
			stream.New[sharedTask]("tasks").Append(tx, j.task, j.opts...)
		}
		return nil
	}))
	return rejected
}

// check waits until no job is left, and compares their effects with the expected ones.
func (c *sharedConsumer) check() {
	c.await("all jobs have ended", func(i stream.ConsumerInfo) bool { return i.Lag == 0 && i.Delayed == 0 })
	var dead []string
	for letter, err := range stream.DeadLetters(patient(c.t), c.db, "tasks", "shared") {
		require.NoError(c.t, err)
		task, err := stream.New[sharedTask]("tasks").Decode(letter.Message)
		require.NoError(c.t, err)
		dead = append(dead, task.ID)
	}
	require.ElementsMatch(c.t, c.rejected, dead, "the dead letters")
	require.Equal(c.t, c.commits, c.read("commits/"), "the commits of each job")
	require.Equal(c.t, c.order, c.read("order/"), "the order of each key")
	require.Equal(c.t, c.snoozed, c.read("snoozed/"), "the snoozes of each job")
	require.Empty(c.t, c.read("early/"), "the delayed jobs that ran early")
	c.checkKeys()
}

// read returns the keys with a prefix, without it.
func (c *sharedConsumer) read(prefix string) map[string]string {
	found := map[string]string{}
	require.NoError(c.t, kv.Read(patient(c.t), c.db, func(tx *kv.Tx) error {
		for item, err := range tx.Range(kv.RangeOptions{Prefix: []byte(prefix)}) {
			if err != nil {
				return err
			}
			found[strings.TrimPrefix(string(item.Key), prefix)] = string(item.Value)
		}
		return nil
	}))
	return found
}
