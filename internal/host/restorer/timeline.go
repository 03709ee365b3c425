package restorer

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
)

// beginStores makes each store begin a new timeline by raising its revision. The node compares the
// clock with the log, and the machine never lowers a revision, so the state need not be loaded.
func beginStores(minimum model.Revision) nodemodel.BeginFunc {
	return func(_ node.HeldGroup, now, written time.Time) (nodemodel.FirstCommand, error) {
		return RaiseRevision(now, written, 0, minimum)
	}
}

// then appends commands to a store's first ones. A write must follow the raise, or it would take a revision that the
// lost history may have had.
func then(first nodemodel.FirstCommand, commands ...[]byte) nodemodel.FirstCommand {
	first.Before = slices.Clip(first.Before)
	for _, command := range commands {
		first.Before = append(first.Before, first.Body)
		first.Body = command
	}
	return first
}

// pauseStore returns the command with which a copy or a rehearsal begins, so that it does not repeat the jobs of its
// source. It must directly follow the raise: a worker could otherwise see the store without it, or a quota refuse it.
func pauseStore() []byte { return kvmachine.AppendPut(nil, []byte(consumerkeys.StorePausedKey), nil) }

// pauseUntilTakeover is like pauseStore, for a pause that ends once the cluster has taken over the archive of source.
// The store's raise must reach floor. A pause that the archived store has stays as it is, because its jobs were not
// meant to run there either.
//
// No quota refuses the empty key, but one may refuse its value. The store then stays paused until somebody resumes it.
func pauseUntilTakeover(source string, floor model.Revision) [][]byte {
	key := []byte(consumerkeys.StorePausedKey)
	create := model.If(model.Version(key).Equals(0)).Then(model.Put(key, nil))
	name := model.If(model.CreateRevision(key).Greater(floor)).Then(model.Put(key, []byte(source)))
	return [][]byte{kvmachine.AppendTxn(nil, create), kvmachine.AppendTxn(nil, name)}
}

// RaiseRevision returns a store's first command in a new timeline; see revisions.Floor.
func RaiseRevision(now, written time.Time, known, minimum model.Revision) (nodemodel.FirstCommand, error) {
	floor, err := revisions.Floor(now, written, known, minimum)
	return nodemodel.FirstCommand{Format: kvmachine.FormatRaise, Body: kvmachine.AppendRaise(nil, floor)}, err
}
