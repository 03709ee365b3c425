package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// promotedFile marks the directory of a slave that was promoted to master. Its configuration
	// file may still say brokerRole=SLAVE.
	promotedFile = "PROMOTED"
	// promotionKey is the store key that counts the group's promotions.
	promotionKey = "promotions"
	// promotionOffsets is the range of offsets that a queue has between two promotions. Consumers
	// may have received more from the lost master than the slave did, and would skip new messages
	// that reused those offsets.
	promotionOffsets = 1_000_000_000_000
	// copiedAtOnce and copiedBytes limit a batch of copied messages by count and by approximate size.
	copiedAtOnce = 1024
	copiedBytes  = 4 << 20
)

// isPromoted reports whether dir belongs to a slave that was promoted to master.
func isPromoted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, promotedFile))
	return err == nil
}

// promote turns a slave whose master is lost into a master. A slave alone can't know what its
// master has acknowledged since, so all of its data is copied into a new log and a new store. The
// slave must be stopped. Its old directory is kept as DIR.slave.
func promote(ctx context.Context, c config.Config, log *slog.Logger) error {
	if c.Role != config.Slave {
		return errors.New("only a slave can be promoted: expected a file with brokerRole=SLAVE")
	}
	if isPromoted(c.Dir) {
		return errors.New("this slave is a master already; start it")
	}
	_, missing := os.Lstat(c.Dir)
	if _, err := os.Lstat(c.Dir + ".slave"); err == nil && missing == nil {
		return fmt.Errorf("%s.slave is left from an earlier promotion; move it away first", c.Dir)
	}
	made := c.Dir + ".promoted"
	if !isPromoted(made) { // otherwise an earlier attempt completed everything but the renames
		if err := copySlave(ctx, c, made, log); err != nil {
			return err
		}
		// A recovery marks the copy as later than the lost master's cluster. Otherwise that master's other slaves
		// would take the new one for a master that has come back empty, and stop it.
		if _, err := kv.Recover(ctx, kv.RecoverOptions{Dir: made}); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(made, promotedFile), nil, 0o600); err != nil {
			return err
		}
	}
	if err := os.Rename(c.Dir, c.Dir+".slave"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.Rename(made, c.Dir); err != nil {
		return err
	}
	// A power failure must not undo the renames once the new master has accepted messages.
	return errors.Join(syncDir(c.Dir), syncDir(filepath.Dir(c.Dir)))
}

// syncDir makes a directory's entries durable, if the system supports that.
func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err = dir.Sync(); runtime.GOOS == "windows" || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}

// copySlave creates a master's directory from a slave's.
func copySlave(ctx context.Context, c config.Config, made string, log *slog.Logger) (err error) {
	host, err := hostOf(c)
	if err != nil {
		return err
	}
	slave, err := openStore(storeOptions(c, host, log)) // fails if the slave is running
	if err != nil {
		return err
	}
	if err := slave.Close(); err != nil {
		return err
	}
	if err := os.RemoveAll(made); err != nil {
		return err
	}
	old := c.Dir
	c.Dir, c.Role = made, config.Master
	master, err := openStore(storeOptions(c, host, log))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, master.Close()) }()
	messages, err := copyLog(ctx, old, master.Log(commitLog))
	if err != nil {
		return err
	}
	keys, err := copyStore(ctx, old, master)
	if err != nil {
		return err
	}
	log.Info("the slave's data was copied", "messages", messages, "keys", keys)
	return nil
}

// groupDir returns the directory in which a node keeps a group.
func groupDir(dir string, group node.GroupID) string {
	return filepath.Join(dir, "groups", fmt.Sprintf("%016x", uint64(group)))
}

// copyLog appends all messages of a slave to a new log. They keep their queue offsets, so consumers
// continue where they were.
func copyLog(ctx context.Context, old string, to *node.Group) (copied int, err error) {
	files, err := node.View(nil, old)
	if err != nil {
		return 0, err
	}
	from, err := ledger.Inspect(files, groupDir(old, to.ID()))
	if err != nil {
		return 0, err
	}
	if _, err := to.AwaitLeader(ctx, 0); err != nil {
		return 0, err
	}
	var records [][]byte
	bytes := 0
	flush := func() error {
		if len(records) == 0 {
			return nil
		}
		_, err := to.Append(ctx, node.AppendOptions{}, records...)
		records, bytes = nil, 0
		return err
	}
	_, faults, err := from.Walk(func(r ledger.Record) error {
		if r.Kind != raft.KindData {
			return nil
		}
		if _, _, err := message.Decode(r.Body); err == nil {
			copied++ // the other entries are from takeovers and from DLedger's client
		}
		records = append(records, append([]byte(nil), r.Body...))
		if bytes += len(r.Body); bytes < copiedBytes && len(records) < copiedAtOnce {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	return copied, errors.Join(append(faults, err)...)
}

// copyStore puts the keys of a slave into a new store.
func copyStore(ctx context.Context, old string, to *kv.Store) (copied int, err error) {
	files, err := node.View(nil, old)
	if err != nil {
		return 0, err
	}
	dir := groupDir(old, to.Group().ID())
	in, err := ledger.Inspect(files, dir)
	if err != nil {
		return 0, err
	}
	inMemory, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	if err != nil {
		return 0, err
	}
	found, err := node.Salvage(ctx, files, dir, in, inMemory)
	if err != nil {
		return 0, err
	}
	defer found.Machine.Close()
	all, err := found.Machine.(keyReader).Range(ctx, kv.RangeOptions{})
	if err != nil {
		return 0, err
	}
	promotions := 0
	var puts []kv.Op
	for _, item := range all.Items {
		switch {
		case string(item.Key) == promotionKey:
			promotions, _ = strconv.Atoi(string(item.Value))
		case string(item.Key) != masterKey && item.Lease == 0:
			puts = append(puts, kv.Put(item.Key, item.Value))
		}
	}
	puts = append(puts, kv.Put([]byte(promotionKey), strconv.AppendInt(nil, int64(promotions+1), 10)))
	for copied < len(puts) {
		some := firstPuts(puts[copied:])
		if _, err := to.Txn(ctx, kv.Do(some...)); err != nil {
			return copied, err
		}
		copied += len(some)
	}
	return copied, nil
}

// firstPuts returns as many puts as fit one transaction, and at least one.
func firstPuts(puts []kv.Op) []kv.Op {
	bytes := 0
	for i, put := range puts {
		if bytes += len(put.Key) + len(put.Value); i == copiedAtOnce || i > 0 && bytes > copiedBytes/2 {
			return puts[:i]
		}
	}
	return puts
}

// keyReader is the part of a store's state machine that copyStore reads.
type keyReader interface {
	Range(context.Context, kv.RangeOptions) (kv.RangeResult, error)
}
