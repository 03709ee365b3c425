package server

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

const deleteTopic remoting.Code = 215

const (
	// purgedAtOnce is how many keys are read or deleted in one request to the store.
	purgedAtOnce = 2048
)

// deleteTopic succeeds for a topic that does not exist, because tools send it to every master.
func (m *master) deleteTopic(r request) *remoting.Command {
	name := r.Get("topic")
	if err := cmp.Or(names.Topic(name), checkNotReserved(name)); err != nil {
		return refusal(err)
	}
	if err := m.removeTopic(r.ctx, name); err != nil {
		return refusal(err)
	}
	// The tool deletes the route next. An official name server would keep the route forever if an
	// older registration arrived after that.
	m.registrar.Flush(r.ctx)
	return done()
}

// removeTopic deletes a topic with its messages, consumer offsets and locks. After an error it can
// be repeated.
func (m *master) removeTopic(ctx context.Context, name string) error {
	err := m.settings.change(ctx, name, func(old topicEntry) (*catalog.Record, error) {
		// Older brokers wrote to a group's topics without storing their settings.
		unstored := old.revision == 0 && m.knownTail(topics.Queue{Topic: name}) != nil
		if _, ofGroup := names.GroupOf(name); !old.exists && !(ofGroup && unstored) {
			return nil, nil
		}
		tombstone := catalog.Record{Topic: namesrv.Topic{Name: name}, Deleted: true}
		return &tombstone, m.hideMessages(ctx, &tombstone)
	})
	if err != nil {
		return err
	}
	if now := m.settings.entry(name); !now.exists {
		if err := m.purgeConsumers(ctx, name, now.revision); err != nil {
			return err
		}
	}
	m.log.Info("a topic was deleted", "topic", name)
	return m.pruneDeleted(ctx)
}

// prepareReuse completes the record of a deleted topic that is created again. Sends can have been
// in progress during the deletion, and the master can have died before it removed all offsets.
func (m *master) prepareReuse(ctx context.Context, next *catalog.Record, tombstone kv.Revision) error {
	// A group's topics can be read while they are not stored, so their offsets and locks are in use.
	if _, ofGroup := names.GroupOf(next.Name); !ofGroup {
		if err := m.purgeConsumers(ctx, next.Name, tombstone); err != nil {
			return err
		}
	}
	return m.hideMessages(ctx, next)
}

// hideMessages sets a record's floors and time so that it hides all messages acknowledged so far.
func (m *master) hideMessages(ctx context.Context, r *catalog.Record) error {
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	mark, err := m.messages.Append(ctx, node.AppendOptions{}, []byte("end of topic "+r.Name))
	if err != nil {
		return err
	}
	if err := m.index.WaitIndexed(ctx, mark.Index); err != nil {
		return err
	}
	entry, err := m.messages.Ledger().Record(mark.Index)
	if err != nil {
		return err
	}
	// The log's time can be ahead of this clock, which dates the timers that are accepted from now on.
	r.Since, r.Floors = min(entry.Time, time.Now().UnixNano()), map[int32]int64{}
	for id := range int32(maxQueues) {
		if q := (topics.Queue{Topic: r.Name, ID: id}); m.knownTail(q) != nil {
			if _, r.Floors[id], err = m.span(q); err != nil {
				return err
			}
		}
	}
	return nil
}

// purgeConsumers removes the offsets, start marks and locks that groups have in a topic. It stops
// if the topic's key is no longer at the given revision, because the keys then belong to a new
// topic.
func (m *master) purgeConsumers(ctx context.Context, topic string, revision kv.Revision) error {
	defer m.offsetQuota.shrunk.Store(true)
	m.progress.forgetTopic(topic)
	if err := m.progress.save(ctx); err != nil { // or unsaved offsets would return
		return err
	}
	unchanged := kv.ModRevision([]byte(topicKeys + topic)).Equals(revision)
	for _, prefix := range []string{offsetKeys, startKeys, lockKeys} {
		page := kv.RangeOptions{KeysOnly: true, Limit: purgedAtOnce}
		page.From, page.To = kv.RangeOptions{Prefix: []byte(prefix)}.Bounds()
		for more := true; more; {
			found, err := m.store.Range(ctx, page)
			if err != nil {
				return err
			}
			var deletes []kv.Op
			for _, item := range found.Items {
				if _, of := groupAndTopic(string(item.Key)); of == topic {
					deletes = append(deletes, kv.Delete(item.Key))
				}
			}
			if len(deletes) > 0 {
				if ok, err := m.writeIf(ctx, []kv.Compare{unchanged}, deletes...); !ok {
					return err
				}
			}
			if more = found.More; more {
				page.From = append(found.Items[len(found.Items)-1].Key, 0)
			}
		}
	}
	return nil
}

// pruneDeleted removes the records of topics that were deleted before the log's first entry, and have
// no pending messages. They hide nothing any more.
func (m *master) pruneDeleted(ctx context.Context) error {
	log := m.messages.Ledger()
	first, err := log.Record(log.Base().ID.Index + 1)
	if err != nil {
		return nil // the log was just trimmed; the next deletion prunes
	}
	// The margin covers sends that were in progress during the deletion.
	expired := m.settings.deletedBefore(time.Unix(0, first.Time).Add(-time.Hour))
	if len(expired) == 0 {
		return nil
	}
	waiting, err := m.pending.Topics(ctx)
	if err != nil {
		return err
	}
	expired = slices.DeleteFunc(expired, func(e topicEntry) bool { return waiting[e.Name] })
	for some := range slices.Chunk(expired, purgedAtOnce) {
		var unchanged []kv.Compare
		var deletes []kv.Op
		for _, e := range some {
			if queues, err := m.index.Queues(e.Name); err != nil || len(queues) > 0 {
				continue // an older broker's promotion gave old messages new times
			}
			key := []byte(topicKeys + e.Name)
			unchanged, deletes = append(unchanged, kv.ModRevision(key).Equals(e.revision)), append(deletes, kv.Delete(key))
		}
		if _, err := m.writeIf(ctx, unchanged, deletes...); err != nil {
			return err
		}
	}
	return nil
}

// isMaster returns a condition that holds until another broker has taken over.
func (m *master) isMaster() kv.Compare {
	return kv.Value([]byte(masterKey)).Equals([]byte(m.progress.master))
}

// writeIf applies operations if all conditions hold, and reports whether they did. It fails if
// another broker has become master.
func (m *master) writeIf(ctx context.Context, conditions []kv.Compare, ops ...kv.Op) (bool, error) {
	key, me := []byte(masterKey), m.progress.master
	conditions = append(slices.Clip(conditions), m.isMaster())
	result, err := m.store.Txn(ctx, kv.If(conditions...).Then(ops...).Else(kv.Get(key)))
	if err == nil && !result.Succeeded && string(result.Results[0].Item.Value) != me {
		err = errReplaced
	}
	return err == nil && result.Succeeded, err
}
