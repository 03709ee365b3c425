package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/cursors"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/queuemap"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// The requests that move a group's offsets. The broker sends resetClientOffset to consumers.
const (
	resetClientOffset remoting.Code = 220
	resetOffset       remoting.Code = 222
	cloneGroupOffset  remoting.Code = 314
)

// pullForGroup answers a valid pull of a group. It applies the group's settings, notes its offsets,
// and redirects a consumer whose offset was reset.
func (b *Broker) pullForGroup(ctx context.Context, r request, q topics.Queue, wanted subscription) *remoting.Command {
	group := r.Get("consumerGroup")
	if refused := b.admitPull(r, group); refused != nil {
		return refused
	}
	m := b.master.Load()
	if m == nil {
		if err := b.noteStaleStart(r, offsetKey(group, q)); err != nil {
			return remoting.Answer(remoting.NotAvailable, "the start of a new group can't be saved now: "+err.Error())
		}
		return b.pullUntil(ctx, r, q, wanted)
	}
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	key, next := offsetKey(group, q), r.Int("queueOffset")
	pull, target := m.progress.beginPull(key, next, committedBy(r), wake)
	if pull == nil {
		return b.redirect(q, target)
	}
	var answer *remoting.Command
	if err := m.notePull(r, key); err != nil {
		answer = refusal(err)
	} else if answer = b.pullUntil(ctx, r, q, wanted); answer != nil && answer.Get("nextBeginOffset") != "" {
		next = answer.Int("nextBeginOffset")
	}
	if target, redirect := m.progress.endPull(pull, next); redirect {
		return b.redirect(q, target)
	}
	if g, _ := b.subgroups.Find(group); !g.Consume { // it was disabled while the pull was held
		return cmp.Or(b.admitPull(r, group), answer)
	}
	return answer
}

// committedBy returns the offset that a pull commits, or cursors.NoCommit.
func committedBy(r request) int64 {
	if r.Int("sysFlag")&pullCommits == 0 || r.Get("commitOffset") == "" {
		return cursors.NoCommit
	}
	return max(r.Int("commitOffset"), cursors.NoCommit)
}

// redirect makes a consumer drop the messages that it has buffered, and continue at an offset.
func (b *Broker) redirect(q topics.Queue, offset int64) *remoting.Command {
	first, next, err := b.span(q)
	if err != nil {
		return refusal(err)
	}
	return span(remoting.Answer(remoting.PullOffsetMoved, "the group's offset was reset"), offset, first, next)
}

// resetOffset moves a group in one or all queues of a topic: to an offset, to a time, or to the end
// if the time is negative.
func (m *master) resetOffset(r request) *remoting.Command {
	group, topic, fields := r.Get("group"), r.Get("topic"), numbers{of: r.Command}
	only, offset := fields.get(-1, -1, maxQueues-1, "queueId"), fields.get(-1, -1, math.MaxInt64, "offset")
	at := fields.get(0, math.MinInt64, math.MaxInt64, "timestamp")
	if err := cmp.Or(names.Group(group), names.Topic(topic), fields.err); err != nil {
		return illegal(err)
	}
	if r.Get("timestamp") == "" && (only < 0 || offset < 0) {
		return illegal(fmt.Errorf("a reset of group %s needs a timestamp, or a queueId and an offset", group))
	}
	settings, ok := m.settings.topic(topic)
	if !ok {
		return remoting.Answer(remoting.TopicNotExist, "there is no topic "+topic)
	}
	if only >= int64(settings.Read) {
		return illegal(fmt.Errorf("topic %s has %d queues, and no queue %d", topic, settings.Read, only))
	}
	if all, _ := m.allGroups(); all[group].Name == "" {
		return remoting.Answer(groupNotExist, "there is no subscription group "+group)
	}
	var table []queuemap.Entry[int64]
	changed := map[string]int64{}
	for id := range int32(settings.Read) {
		if only >= 0 && int64(id) != only {
			continue
		}
		q, target, moves := topics.Queue{Topic: topic, ID: id}, offset, true
		var err error
		if only >= 0 && offset >= 0 {
			err = m.checkOffset(q, offset)
		} else {
			target, moves, err = m.offsetForTime(r, group, q, at)
		}
		if err != nil {
			return refusal(err)
		}
		table = append(table, queuemap.Entry[int64]{Queue: m.wireQueue(q), Value: target})
		if moves {
			changed[offsetKey(group, q)] = target
		}
	}
	members := m.groups.members(group)
	broadcasting := slices.DeleteFunc(slices.Clone(members), func(c *member) bool { return !c.broadcasts() })
	if len(members) == 0 || len(broadcasting) < len(members) {
		if err := m.resetGroup(r.ctx, group, changed); err != nil {
			return refusal(err)
		}
	}
	m.log.Info("offsets were reset", "group", group, "topic", topic, "queues", len(changed), "by", r.from.Remote())
	answer := done()
	answer.Body = append(queuemap.Append([]byte(`{"offsetTable":`), table), '}')
	resetClients(r, broadcasting, table, answer.Body)
	return answer
}

// resetGroup resets a group's offsets, which are given by their keys.
func (m *master) resetGroup(ctx context.Context, group string, offsets map[string]int64) error {
	return m.withinQuota(ctx, group, slices.Collect(maps.Keys(offsets)), func() error {
		return m.progress.reset(ctx, offsets)
	})
}

func (b *Broker) wireQueue(q topics.Queue) queuemap.Queue {
	return queuemap.Queue{Broker: b.config.Name, ID: q.ID, Topic: q.Topic}
}

func (b *Broker) checkOffset(q topics.Queue, offset int64) error {
	first, next, err := b.span(q)
	if err == nil && (offset < first || offset > next) {
		return fmt.Errorf("%w: expected an offset from %d to %d, found %d", errIllegal, first, next, offset)
	}
	return err
}

// offsetForTime returns the offset at which a group continues after a reset to a time in
// milliseconds. Without isForce, a group that has not come that far does not move.
func (m *master) offsetForTime(r request, group string, q topics.Queue, at int64) (int64, bool, error) {
	first, offset, err := m.span(q)
	if err == nil && first < offset && at >= 0 && at < math.MaxInt64/int64(time.Millisecond) {
		offset, err = m.index.OffsetAt(q, time.UnixMilli(at))
	}
	if err != nil || r.Get("isForce") != "false" {
		return offset, true, err
	}
	current, err := m.progress.get(r.ctx, offsetKey(group, q))
	switch {
	case isNotFound(err):
		return offset, true, nil
	case err == nil && current < offset:
		return current, false, nil
	}
	return offset, true, err
}

// resetClients sends new offsets to broadcasting consumers, each of which stores its own. body is
// the table as a map; the C++ client and those built on it read a list.
func resetClients(r request, members []*member, table []queuemap.Entry[int64], body []byte) {
	type listed struct {
		queuemap.Queue
		Offset int64 `json:"offset"`
	}
	var list []listed
	for _, e := range table {
		list = append(list, listed{e.Queue, e.Value})
	}
	listBody, _ := json.Marshal(map[string]any{"offsetTable": list})
	var sending sync.WaitGroup // a client that does not read must not delay the others
	for _, c := range members {
		command := &remoting.Command{Code: resetClientOffset, Body: body}
		if c.language == "CPP" {
			command.Body = listBody
		}
		command.Set("group", c.group).Set("topic", r.Get("topic"))
		command.Set("timestamp", r.Int("timestamp")).Set("isForce", true)
		sending.Go(func() { _ = c.conn.Tell(command) })
	}
	sending.Wait()
}

// cloneOffsets resets a group to the offsets of another, in one topic or in all.
func (m *master) cloneOffsets(r request) *remoting.Command {
	from, to, topic := r.Get("srcGroup"), r.Get("destGroup"), r.Get("topic")
	if err := cmp.Or(names.Group(from), names.Group(to), names.Topic(cmp.Or(topic, "all"))); err != nil {
		return illegal(err)
	}
	if _, refused := m.useGroup(to); refused != nil {
		return refused
	}
	offsets, err := m.allOffsets(r.ctx, from, topic)
	if err != nil {
		return refusal(err)
	}
	subscribed := m.groups.subscribed(from)
	copies := map[string]int64{}
	for _, o := range offsets {
		_, current := subscribed[o.queue.Topic]
		if o.queue.Topic != retryPrefix+from && (current || len(subscribed) == 0 || r.Get("offline") == "true") {
			copies[offsetKey(to, o.queue)] = o.offset
		}
	}
	if err := m.resetGroup(r.ctx, to, copies); err != nil {
		return refusal(err)
	}
	return done()
}
