package server

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// consumeMode is how a consumer consumes, in the names of RocketMQ's enumerations.
type consumeMode struct{ Type, Model, From string }

const broadcastModel = "BROADCASTING"

// enumValue is a name or an ordinal in a heartbeat. The C++ client sends ordinals.
type enumValue string

func (v *enumValue) UnmarshalJSON(b []byte) error {
	*v = enumValue(strings.Trim(string(b[:min(len(b), 64)]), `"`))
	return nil
}

// among returns the name that v stands for, or names[fallback] if it is unknown.
func (v enumValue) among(fallback int, names ...string) string {
	for i, name := range names {
		if strings.EqualFold(string(v), name) || (len(v) == 1 && int(v[0]-'0') == i) {
			return name
		}
	}
	return names[fallback]
}

func (c consumerData) mode() consumeMode {
	return consumeMode{
		Type:  c.Type.among(1, "CONSUME_ACTIVELY", "CONSUME_PASSIVELY", "CONSUME_POP"),
		Model: c.Model.among(1, broadcastModel, "CLUSTERING"),
		From: c.From.among(0, "CONSUME_FROM_LAST_OFFSET", "CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST",
			"CONSUME_FROM_MIN_OFFSET", "CONSUME_FROM_MAX_OFFSET", "CONSUME_FROM_FIRST_OFFSET",
			"CONSUME_FROM_TIMESTAMP"),
	}
}

func (m *member) broadcasts() bool { return m.mode.Model == broadcastModel }

// members returns a group's members, sorted by client ID. A member does not change once it has joined.
func (g *groups) members(group string) []*member {
	g.mu.Lock()
	defer g.mu.Unlock()
	byClient := func(a, b *member) int { return cmp.Compare(a.client, b.client) }
	return slices.SortedFunc(maps.Values(g.all[group]), byClient)
}

// broadcasts reports whether a group has a member in broadcasting mode on a connection.
func (g *groups) broadcasts(group string, conn *remoting.Conn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.all[group] {
		if m.broadcasts() && (m.conn == conn || m.otherConn.Value() == conn) {
			return true
		}
	}
	return false
}

// subscribed returns the newest subscription of a group's members to each topic.
func (g *groups) subscribed(group string) map[string]subscription {
	all := map[string]subscription{}
	for _, m := range g.members(group) {
		for topic, s := range m.subscriptions {
			if before, ok := all[topic]; !ok || s.version > before.version {
				all[topic] = s
			}
		}
	}
	return all
}

// subscribers returns the groups with a member that subscribes to a topic.
func (g *groups) subscribers(topic string) (found []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for group, members := range g.all {
		for _, m := range members {
			if _, ok := m.subscriptions[topic]; ok {
				found = append(found, group)
				break
			}
		}
	}
	return found
}
