package server

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/standby"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// standbyFile has the offsets that consumers have committed at a slave.
const standbyFile = "slave-offsets.json"

// These files say how much of a slave's log and of its store is committed.
const (
	appliedFile  = "slave-applied"
	revisionFile = "slave-revision"
)

// copyStoreOfSlave returns a copy of a slave's store, or nil. The store must not be open yet.
func (b *Broker) copyStoreOfSlave(ctx context.Context) *kv.ReadOnlyStore {
	if b.config.Role != config.Slave {
		return nil
	}
	stopped, err := kv.OpenReadOnly(ctx, b.config.Dir, kv.ReadOnlyOptions{Logger: slog.New(slog.DiscardHandler)})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.log.Warn("this slave may need its master before it serves topics and offsets", "err", err)
	}
	return stopped
}

// openLocal sets localStore and localLog. stopped is the result of copyStoreOfSlave.
func (b *Broker) openLocal(ctx context.Context, stopped *kv.ReadOnlyStore) {
	b.localStore = standby.OpenStore(ctx, b.store, stopped, filepath.Join(b.config.Dir, revisionFile))
	if b.config.Role != config.Slave {
		b.localLog = b.messages
		return
	}
	log := standby.OpenLog(b.messages, filepath.Join(b.config.Dir, appliedFile))
	b.localLog = log
	b.loops.Go(func() { b.localStore.AwaitReplay(ctx) })
	for _, record := range []func(context.Context) error{log.Record, b.localStore.Record} {
		b.loops.Go(func() {
			for ctx.Err() == nil {
				_ = record(ctx) // The node reports a full disk or a failed replica.
				sleep.For(ctx, 50*time.Millisecond)
			}
		})
	}
}

// openStandby loads the offsets of a slave. A promoted slave can have some too.
func (b *Broker) openStandby(ctx context.Context) {
	var err error
	b.standby, err = standby.Load(filepath.Join(b.config.Dir, standbyFile))
	if err != nil {
		b.log.Warn("the offsets that this slave kept are lost, so consumers will get messages again", "err", err)
	}
	if b.config.Role != config.Elected {
		b.loops.Go(func() { b.keepStandby(ctx) })
	}
}

// standsBy reports whether this broker manages offsets without its master. No election replaces that master, so
// consumers can't wait for one. A slave that is still copying the store may lack any group's offsets.
func (b *Broker) standsBy() bool { return b.config.Role == config.Slave && b.hasJoined() }

// commitOnSlave is updateOffset for a slave.
func (b *Broker) commitOnSlave(r request) *remoting.Command {
	key, offset, refused := b.commitOf(r)
	if refused != nil {
		return refused
	}
	found, err := b.localStore.GetWith(r.ctx, []byte(key), kv.GetOptions{Level: kv.Local})
	if err == nil || isNotFound(err) {
		err = b.standby.Set(key, standby.Commit{Offset: offset, Base: found.Item.ModRevision})
	}
	if err != nil {
		return refusal(err)
	}
	return done()
}

// offsetOnSlave reads an offset on a broker that is not the master. Without a master it uses this replica's value, so
// consumed messages may be delivered again.
func (b *Broker) offsetOnSlave(ctx context.Context, key string) (int64, error) {
	if b.store.Group().Role().Leader != "" {
		catchUp, cancel := context.WithTimeout(ctx, time.Second)
		_, _ = b.store.Get(catchUp, []byte(key)) // After a failure, the local value is the best there is.
		cancel()
	}
	found, err := b.localStore.GetWith(ctx, []byte(key), kv.GetOptions{Level: kv.Local})
	if err != nil && !isNotFound(err) {
		return 0, err
	}
	if offset, ok := b.standby.Get(key, found.Item.ModRevision); ok {
		return offset, nil
	}
	switch {
	case err == nil:
		return strconv.ParseInt(string(found.Item.Value), 10, 64)
	case b.standsBy():
		return 0, err
	default: // "Not found" could make the group skip messages, and a master will soon know better.
		return 0, errors.New("this slave does not know the group's offset; ask the master")
	}
}

// keepStandby saves the slave's offsets every second, and moves them to the store when it can, until ctx is done.
func (b *Broker) keepStandby(ctx context.Context) {
	for failed := false; ctx.Err() == nil; {
		sleep.For(ctx, saveInterval)
		if b.store.Group().Role().Leader != "" {
			_ = b.handBackOffsets(ctx) // The next round continues with what is left.
		}
		err := b.standby.Save()
		if err != nil && !failed {
			b.log.Warn("this slave can't save consumer offsets, and will lose them if it restarts", "err", err)
		}
		failed = err != nil
	}
}

// handBackOffsets moves the slave's offsets to the store. The master's own commits and resets take precedence,
// except for a group that was new to it.
func (b *Broker) handBackOffsets(ctx context.Context) error {
	commits := b.standby.All()
	if len(commits) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	stored, err := b.store.Range(ctx, kv.RangeOptions{Prefix: []byte(offsetKeys), CountOnly: true})
	if err != nil {
		return err
	}
	room := maxAutoOffsets - int64(stored.Count) // These writes bypass the master's offsetQuota.
	var failed error
	for key, c := range commits {
		var err error
		if c.Base == 0 {
			room--
		}
		if c.Base != 0 || room >= 0 {
			err = b.handBack(ctx, key, c)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			failed = err // One offset must not hold up the others.
			continue
		}
		b.standby.Forget(key, c)
	}
	return failed
}

// handBack moves one offset to the store, or finds that the master's takes precedence.
func (b *Broker) handBack(ctx context.Context, key string, c standby.Commit) error {
	offset, start, reset := []byte(key), startKey(key), []byte(resetKey(key))
	unchanged := []kv.Compare{kv.ModRevision(offset).Equals(c.Base), kv.Version(reset).Equals(0)}
	if c.Base == 0 {
		unchanged = append(unchanged, kv.Version(start).Equals(0))
	}
	result, err := b.store.Txn(ctx, kv.If(unchanged...).
		Then(kv.Put(offset, strconv.AppendInt(nil, c.Offset, 10)), kv.Delete(start)).
		Else(kv.Get(offset), kv.Get(reset)))
	if err != nil || result.Succeeded || c.Base != 0 {
		return err
	}
	// The group came to the master before its offset did, and may have started at the end of the queue.
	stored, waitingReset := result.Results[0], result.Results[1]
	if waitingReset.Found {
		return nil
	}
	if at, err := strconv.ParseInt(string(stored.Item.Value), 10, 64); err == nil && at <= c.Offset {
		return nil
	}
	return b.rewind(ctx, key, c.Offset)
}

// rewind has the master reset an offset. A write to the store would not do, because running consumers overwrite it.
func (b *Broker) rewind(ctx context.Context, key string, offset int64) error {
	group, topic := groupAndTopic(key)
	id, err := strconv.ParseInt(path.Base(key), 10, 32)
	if err != nil {
		return err
	}
	first, _, err := b.span(topics.Queue{Topic: topic, ID: int32(id)})
	if err != nil {
		return err
	}
	offset = max(offset, first) // The master refuses the offset of a removed message.

	if m := b.master.Load(); m != nil { // This slave was promoted.
		return m.progress.reset(ctx, map[string]int64{key: offset})
	}
	request := (&remoting.Command{Code: resetOffset}).Set("group", group).Set("topic", topic).
		Set("queueId", id).Set("offset", offset)
	err = b.callMaster(ctx, request)
	final := []remoting.Code{remoting.TopicNotExist, remoting.Illegal, remoting.NotSupported}
	if refused, ok := errors.AsType[*caller.RefusedError](err); ok && slices.Contains(final, refused.Code) {
		b.log.Warn("the master refuses an offset that this slave kept, so the group may have skipped messages",
			"group", group, "topic", topic, "queue", id, "offset", offset, "err", err)
		return nil
	}
	return err
}
