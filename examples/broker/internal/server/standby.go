package server

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/standby"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

// standbyFile has the offsets that consumers have committed at a slave.
const standbyFile = "slave-offsets.json"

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
	found, err := b.store.GetWith(r.ctx, []byte(key), kv.GetOptions{Level: kv.Local})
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
	found, err := b.store.GetWith(ctx, []byte(key), kv.GetOptions{Level: kv.Local})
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

// handBackOffsets moves the slave's offsets to the store. The master's own commits and resets take precedence.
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
	for key, c := range commits {
		if c.Base == 0 {
			room--
		}
		if c.Base != 0 || room >= 0 {
			unchanged := kv.If(kv.ModRevision([]byte(key)).Equals(c.Base), kv.Version([]byte(resetKey(key))).Equals(0))
			put := kv.Put([]byte(key), strconv.AppendInt(nil, c.Offset, 10))
			if _, err := b.store.Txn(ctx, unchanged.Then(put, kv.Delete(startKey(key)))); err != nil {
				return err
			}
		}
		b.standby.Forget(key, c)
	}
	return nil
}
