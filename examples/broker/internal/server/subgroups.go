package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

// The requests about subscription groups, and the answer for one that does not exist.
const (
	updateGroup     remoting.Code = 200
	getAllGroups    remoting.Code = 201
	deleteGroup     remoting.Code = 207
	updateGroupList remoting.Code = 225
	getGroup        remoting.Code = 352

	groupNotExist remoting.Code = 26
)

const (
	// maxGroupBytes and maxGroupListBytes bound the bodies of updateGroup and updateGroupList.
	maxGroupBytes, maxGroupListBytes = 64 << 10, 4 << 20
	// adoptedKey exists once the groups that consumed from older brokers have been stored. Its value
	// is adoptedAll, or empty if only the groups with standard names were stored.
	adoptedKey = "groups-adopted"
	adoptedAll = "all"
)

// checkGroup checks the name of a consumer group. A group from an older broker can have any name.
func (b *Broker) checkGroup(name string) error {
	err := names.Group(name)
	if err != nil {
		if _, exists := b.subgroups.Find(name); exists {
			return nil
		}
	}
	return err
}

// findGroup returns the settings with which a group consumes, or the answer if it may not.
func (b *Broker) findGroup(name string) (subgroups.Group, *remoting.Command) {
	g, ok := b.subgroups.Find(name)
	if !ok && b.current().NoAutoCreateGroups {
		return g, remoting.Answer(groupNotExist, "there is no subscription group "+name+
			", and autoCreateSubscriptionGroup is false; create it with mqadmin updateSubGroup")
	}
	return g, nil
}

// useGroup is findGroup for a group that consumes. A master creates the group if it is new, unless
// the remaining offsets are kept for existing groups.
func (b *Broker) useGroup(name string) (subgroups.Group, *remoting.Command) {
	if m := b.master.Load(); m != nil && !b.current().NoAutoCreateGroups && !m.offsetQuota.crowded() {
		m.groupWriter.Want(name)
	}
	return b.findGroup(name)
}

// admitPull returns the answer to a pull that its group's settings do not allow.
func (b *Broker) admitPull(r request, group string) *remoting.Command {
	g, refused := b.useGroup(group)
	switch {
	case refused != nil:
		return refused
	case !g.Consume:
		return remoting.Answer(remoting.NoPermission, "group "+group+" may not consume: consumeEnable is false")
	case !g.Broadcast && b.groups.broadcasts(group, r.from):
		return remoting.Answer(remoting.NoPermission,
			"group "+group+" may not consume in broadcasting mode: consumeBroadcastEnable is false")
	}
	return nil
}

// notifies reports whether the members of a group are told when one joins or leaves.
func (b *Broker) notifies(group string) bool {
	g, _ := b.subgroups.Find(group)
	return g.Notify && !b.current().NoConsumerNotifications
}

// allGroups returns the groups that exist or are about to, and a revision that grows when they change.
func (b *Broker) allGroups() (map[string]subgroups.Group, kv.Revision) {
	var unstored []string // first, or a group that is stored meanwhile would be missed
	if m := b.master.Load(); m != nil {
		unstored = m.groupWriter.Wanted()
	}
	if !b.current().NoAutoCreateGroups {
		unstored = append(unstored, b.groups.names()...)
	}
	all, revision := b.subgroups.All()
	for _, name := range unstored {
		if _, ok := all[name]; !ok {
			all[name] = subgroups.Default(name)
		}
	}
	return all, revision
}

// routedGroups returns the groups whose retry topics have routes. Tools find a group's brokers that way.
func (b *Broker) routedGroups() []string {
	all, _ := b.allGroups()
	return slices.DeleteFunc(slices.Collect(maps.Keys(all)), subgroups.IsBuiltIn)
}

func (b *Broker) listGroups(request) *remoting.Command {
	all, revision := b.allGroups()
	table := make(map[string]any, len(all))
	for name, g := range all {
		table[name] = g.Wire()
	}
	return answerJSON(map[string]any{
		"subscriptionGroupTable": table, "forbiddenTable": struct{}{},
		"dataVersion": map[string]any{"counter": revision, "stateVersion": 0, "timestamp": b.started.UnixMilli()},
	})
}

// showGroup answers as RocketMQ does, but does not create the group.
func (b *Broker) showGroup(r request) *remoting.Command {
	if err := b.checkGroup(r.Get("group")); err != nil {
		return illegal(err)
	}
	g, refused := b.findGroup(r.Get("group"))
	if refused != nil {
		return refused
	}
	return answerJSON(g.Wire())
}

func (m *master) updateGroup(r request) *remoting.Command {
	return m.storeGroups(r, []json.RawMessage{r.Body})
}

func (m *master) updateGroupList(r request) *remoting.Command {
	if !r.from.Reserve(r.Command) { // decoding multiplies the size
		return nil
	}
	var body struct {
		Groups []json.RawMessage `json:"groupConfigList"`
	}
	if refused := r.decodeAtMost(maxGroupListBytes, &body); refused != nil {
		return refused
	}
	if n := len(body.Groups); n > subgroups.MaxAtOnce {
		return illegal(fmt.Errorf("a request has at most %d groups, found %d", subgroups.MaxAtOnce, n))
	}
	r.from.Release(r.Command)
	return m.storeGroups(r, body.Groups)
}

// storeGroups stores all groups, or none if one is invalid.
func (m *master) storeGroups(r request, texts []json.RawMessage) *remoting.Command {
	var groups []subgroups.Group
	for _, text := range texts {
		if len(text) > maxGroupBytes {
			return illegal(fmt.Errorf("a group's settings have at most %d bytes, found %d", maxGroupBytes, len(text)))
		}
		g, err := subgroups.Parse(text)
		if err != nil {
			return illegal(err)
		}
		groups = append(groups, g)
	}
	for _, g := range groups {
		if err := m.resizeRetryTopic(r.ctx, g); err != nil {
			return refusal(err)
		}
	}
	if err := m.groupWriter.Put(r.ctx, groups...); err != nil {
		return refusal(err)
	}
	return done()
}

// resizeRetryTopic gives a group's retry topic retryQueueNums queues to write. Further queues stay
// readable, because they may hold retries.
func (m *master) resizeRetryTopic(ctx context.Context, g subgroups.Group) error {
	t, ok := m.settings.topic(retryPrefix + g.Name)
	if !ok || t.Write == g.RetryQueues {
		return nil
	}
	t.Read, t.Write = max(t.Read, g.RetryQueues), g.RetryQueues
	return m.settings.configure(ctx, catalog.Config{Topic: t})
}

// retryQueue chooses the queue of a group's retry topic for a message.
func (m *master) retryQueue(ctx context.Context, g subgroups.Group) (int32, error) {
	if _, stored := m.settings.stored(retryPrefix + g.Name); !stored { // it can have been deleted
		if err := m.resizeRetryTopic(ctx, g); err != nil {
			return 0, err
		}
	}
	t, _ := m.settings.topic(retryPrefix + g.Name)
	return rand.Int32N(int32(max(1, min(t.Read, t.Write, g.RetryQueues)))), nil
}

// deleteGroup removes a group's settings, and its offsets if asked. The tools delete its retry and
// dead-letter topics themselves.
func (m *master) deleteGroup(r request) *remoting.Command {
	name := r.Get("groupName")
	if err := m.checkGroup(name); err != nil {
		return illegal(err)
	}
	if r.Get("cleanOffset") == "true" {
		defer m.offsetQuota.shrunk.Store(true)
		if err := m.progress.forgetGroup(r.ctx, name); err != nil {
			return refusal(err)
		}
	}
	if err := m.groupWriter.Delete(r.ctx, name); err != nil {
		return refusal(err)
	}
	m.registrar.Update()
	return done()
}

// loadGroups prepares a new master's view of groups and of the resets of their offsets.
func (m *master) loadGroups(ctx context.Context) error {
	if err := m.subgroups.Sync(ctx); err != nil {
		return err
	}
	if err := m.adoptGroups(ctx); err != nil {
		return err
	}
	return m.progress.loadResets(ctx)
}

// adoptGroups stores the groups that have offsets from older brokers, which stored no groups. It
// does so only once, because a deleted group can keep its offsets.
func (m *master) adoptGroups(ctx context.Context) error {
	mark, err := m.store.Get(ctx, []byte(adoptedKey))
	if (err != nil && !errors.Is(err, kv.ErrNotFound)) || string(mark.Value) == adoptedAll {
		return err
	}
	hasStandard := err == nil
	page := kv.RangeOptions{Limit: savedAtOnce, KeysOnly: true, Level: kv.Local}
	page.From, page.To = kv.RangeOptions{Prefix: []byte(offsetKeys)}.Bounds()
	for {
		found, err := m.store.Range(ctx, page)
		if err != nil {
			return err
		}
		for _, item := range found.Items {
			group, _ := groupAndTopic(string(item.Key))
			if group != "" && !(hasStandard && names.Standard(group)) {
				m.groupWriter.Want(group)
			}
		}
		if !found.More {
			break
		}
		page.From = append(found.Items[len(found.Items)-1].Key, 0)
	}
	if err := m.groupWriter.Flush(ctx); err != nil {
		return err
	}
	return m.progress.put(ctx, []kv.Op{kv.Put([]byte(adoptedKey), []byte(adoptedAll))})
}

// groupAndTopic splits a key of the form KIND/GROUP/TOPIC/QUEUE. A group from an older broker can
// have slashes in its name, and therefore in its retry and dead-letter topics.
func groupAndTopic(key string) (group, topic string) {
	parts := strings.Split(key, "/")
	if len(parts) < 4 {
		return "", ""
	}
	parts = parts[1 : len(parts)-1]
	at := 1
	for ; at < len(parts)-1; at++ {
		if _, ok := names.GroupOf(parts[at]); ok {
			break
		}
	}
	return strings.Join(parts[:at], "/"), strings.Join(parts[at:], "/")
}
