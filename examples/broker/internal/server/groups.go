package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"weak"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/producers"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/tags"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

const (
	maxHeartbeatBytes = 2 << 20
	// maxGroups keeps a registration, which has a retry topic for each group, within one frame.
	maxGroups       = 10_000
	maxGroupMembers = 4096
	// maxConnMembers and maxConnMemberBytes bound the members of one connection. maxMemberBytes
	// bounds those of all connections.
	maxConnMembers     = 1024
	maxConnMemberBytes = 4 << 20
	maxMemberBytes     = 64 << 20
	// memberCost and subscriptionCost are the memory that each takes besides its text.
	memberCost, subscriptionCost = 512, 128
)

// groups tracks the consumers that are connected to this broker. They send heartbeats to every
// broker, so a new master already knows them. The consumers divide the queues among themselves,
// based on the list of members.
type groups struct {
	// producers are the connected producers, which the same heartbeats report.
	producers producers.Registry

	mu       sync.Mutex
	all      map[string]map[string]*member // by group and client id
	sessions map[*remoting.Conn]*session
	bytes    int // of all members
	// notifies reports whether a group's members are told of changes.
	notifies func(group string) bool
}

// member is a client in a group.
type member struct {
	group, client string
	conn          *remoting.Conn
	otherConn     weak.Pointer[remoting.Conn] // the client's previous connection
	subscriptions map[string]subscription     // by topic
	bytes         int
	mode          consumeMode
	// language and version identify the client library.
	language string
	version  int
}

// subscription says which messages of a topic a consumer wants.
type subscription struct {
	expression string
	sql        bool
	// version grows when the consumer subscribes again.
	version int64
}

// session is the state of a connection that has had members.
type session struct {
	host    string
	members map[*member]struct{}
	bytes   int
	// changed are the groups whose changes the client has not been notified of yet.
	changed map[string]struct{}
	// notifying is set while a goroutine sends notifications.
	notifying bool
}

func newGroups(notifies func(group string) bool) *groups {
	return &groups{all: map[string]map[string]*member{}, sessions: map[*remoting.Conn]*session{}, notifies: notifies}
}

// heartbeatBody is the body of a heartbeat, which clients send every 30 s.
type heartbeatBody struct {
	ClientID  string         `json:"clientID"`
	Consumers []consumerData `json:"consumerDataSet"`
	Producers []producerData `json:"producerDataSet"`
}

type producerData struct {
	Group string `json:"groupName"`
}

type consumerData struct {
	Group         string    `json:"groupName"`
	Type          enumValue `json:"consumeType"`
	Model         enumValue `json:"messageModel"`
	From          enumValue `json:"consumeFromWhere"`
	Subscriptions []struct {
		Topic      string              `json:"topic"`
		Filter     string              `json:"expressionType"`
		Expression string              `json:"subString"`
		Version    subscriptionVersion `json:"subVersion"`
	} `json:"subscriptionDataSet"`
}

// subscriptionVersion is a JSON number, or a number in a string. Anything else counts as 0.
type subscriptionVersion int64

func (v *subscriptionVersion) UnmarshalJSON(b []byte) error {
	n, _ := strconv.ParseInt(strings.Trim(string(b), `"`), 10, 64)
	*v = subscriptionVersion(n)
	return nil
}

// heartbeat registers a client's consumers and producers. If one is refused, the others are still
// registered: all those of a process share one heartbeat.
func (b *Broker) heartbeat(r request) *remoting.Command {
	if !r.from.Reserve(r.Command) { // decoding multiplies the size
		return nil
	}
	var body heartbeatBody
	if refused := r.decodeAtMost(maxHeartbeatBytes, &body); refused != nil {
		return refused
	}
	if n := len(body.Consumers); n > maxConnMembers {
		return illegal(fmt.Errorf("a heartbeat has at most %d consumers, found %d", maxConnMembers, n))
	}
	if n := len(body.Producers); n > producers.MaxPerConn {
		return illegal(fmt.Errorf("a heartbeat has at most %d producers, found %d", producers.MaxPerConn, n))
	}
	answer := done()
	producer := producers.Producer{Client: body.ClientID, Conn: r.from, Seen: time.Now()}
	producer.Language, producer.Version = r.Sender()
	for _, p := range body.Producers {
		producer.Group = p.Group
		if err := b.groups.producers.Join(producer); err != nil {
			answer = refusal(err)
		}
	}
	for _, c := range body.Consumers {
		m, err := b.newMember(r, body.ClientID, c)
		if err != nil {
			answer = illegal(err)
		} else if isNew, err := b.groups.join(m); err != nil {
			answer = refusal(err)
		} else if _, refused := b.useGroup(m.group); isNew && refused == nil { // else its pulls are refused
			b.registrar.Update() // the group has a retry topic
		}
	}
	return answer
}

func (b *Broker) newMember(r request, client string, c consumerData) (*member, error) {
	if err := cmp.Or(b.checkGroup(c.Group), names.Client(client)); err != nil {
		return nil, err
	}
	m := &member{group: c.Group, client: client, conn: r.from, mode: c.mode(), subscriptions: map[string]subscription{}}
	m.language, m.version = r.Sender()
	m.bytes = memberCost + len(c.Group) + len(client)
	for _, s := range c.Subscriptions {
		if err := tags.Check(s.Expression); err != nil {
			return nil, err
		}
		if names.Topic(s.Topic) != nil {
			continue // it cannot be pulled; clients add the retry topic even if its name is too long
		}
		m.subscriptions[s.Topic] = subscription{s.Expression, isSQL(s.Filter), int64(s.Version)}
		m.bytes += subscriptionCost + len(s.Topic) + len(s.Expression)
	}
	return m, nil
}

// join adds or renews a member, and reports whether the group is new.
func (g *groups) join(m *member) (isNew bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sessions[m.conn]
	if s == nil {
		s = &session{host: m.conn.Host(), members: map[*member]struct{}{}, changed: map[string]struct{}{}}
		g.sessions[m.conn] = s
	}
	before := g.all[m.group][m.client]
	if err := g.checkLimits(s, before, m); err != nil {
		return false, err
	}
	if before != nil {
		g.release(before)
		m.inheritConn(before)
	}
	if isNew = g.all[m.group] == nil; isNew {
		g.all[m.group] = map[string]*member{}
	}
	g.all[m.group][m.client], s.members[m] = m, struct{}{}
	g.bytes, s.bytes = g.bytes+m.bytes, s.bytes+m.bytes
	if before == nil || before.conn != m.conn {
		g.notify(m.group)
	}
	return isNew, nil
}

// checkLimits returns an error if m would exceed a limit. m replaces before, which may be nil. The
// caller holds mu.
func (g *groups) checkLimits(s *session, before, m *member) error {
	total, connBytes, connMembers := g.bytes+m.bytes, s.bytes+m.bytes, len(s.members)+1
	if before != nil {
		total -= before.bytes
		if before.conn == m.conn {
			connBytes, connMembers = connBytes-before.bytes, connMembers-1
		}
	}
	switch {
	case connMembers > maxConnMembers:
		return fmt.Errorf("a connection has at most %d consumers", maxConnMembers)
	case connBytes > maxConnMemberBytes:
		return fmt.Errorf("the subscriptions of a connection take at most %d bytes", maxConnMemberBytes)
	case total > maxMemberBytes:
		return fmt.Errorf("the subscriptions of all consumers take at most %d bytes", maxMemberBytes)
	case before == nil && len(g.all[m.group]) >= maxGroupMembers:
		return fmt.Errorf("group %s has %d members, which is the limit", m.group, maxGroupMembers)
	case g.all[m.group] == nil && len(g.all) >= maxGroups:
		return fmt.Errorf("%d consumer groups are connected, which is the limit", maxGroups)
	}
	return g.checkShare(s, total-g.bytes, g.all[m.group] == nil)
}

// release stops counting a member toward the limits. The caller holds mu.
func (g *groups) release(m *member) {
	s := g.sessions[m.conn]
	delete(s.members, m)
	g.bytes, s.bytes = g.bytes-m.bytes, s.bytes-m.bytes
}

// leave removes a member. The caller holds mu.
func (g *groups) leave(m *member) {
	g.release(m)
	delete(g.sessions[m.conn].changed, m.group)
	delete(g.all[m.group], m.client)
	if len(g.all[m.group]) == 0 {
		delete(g.all, m.group)
	}
	g.notify(m.group)
}

// notify makes all members of a group rebalance, including one that has just joined. It does not
// block, and a client that does not read takes only one goroutine. The caller holds mu.
func (g *groups) notify(group string) {
	if !g.notifies(group) {
		return
	}
	for _, m := range g.all[group] {
		s := g.sessions[m.conn]
		s.changed[group] = struct{}{}
		if !s.notifying {
			s.notifying = true
			go g.sendNotifications(m.conn, s)
		}
	}
}

// sendNotifications returns when none is left. Sending fails at once on a closed connection.
func (g *groups) sendNotifications(conn *remoting.Conn, s *session) {
	for {
		g.mu.Lock()
		changed := slices.Collect(maps.Keys(s.changed))
		clear(s.changed)
		s.notifying = len(changed) > 0
		g.mu.Unlock()
		if len(changed) == 0 {
			return
		}
		for _, group := range changed {
			_ = conn.Tell((&remoting.Command{Code: remoting.NotifyConsumerIDsChanged}).Set("consumerGroup", group))
		}
	}
}

func (b *Broker) unregister(r request) *remoting.Command {
	b.groups.producers.Leave(r.Get("producerGroup"), r.Get("clientID"))
	b.groups.mu.Lock()
	defer b.groups.mu.Unlock()
	if m := b.groups.all[r.Get("consumerGroup")][r.Get("clientID")]; m != nil {
		b.groups.leave(m)
	}
	return done()
}

// disconnected removes the members and producers that were on a connection.
func (g *groups) disconnected(conn *remoting.Conn) {
	g.producers.Disconnected(conn)
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.sessions[conn]; s != nil {
		for m := range s.members {
			g.leave(m)
		}
		delete(g.sessions, conn)
	}
}

func (b *Broker) listMembers(r request) *remoting.Command {
	group := r.Get("consumerGroup")
	if err := b.checkGroup(group); err != nil {
		return illegal(err)
	}
	if !r.from.Reserve(r.Command) {
		return nil
	}
	b.groups.mu.Lock()
	ids := slices.Sorted(maps.Keys(b.groups.all[group]))
	b.groups.mu.Unlock()
	if len(ids) == 0 {
		return remoting.Answer(remoting.SystemError, "group "+group+" has no members here")
	}
	return answerJSON(map[string][]string{"consumerIdList": ids})
}

// size returns the number of a group's connected clients.
func (g *groups) size(group string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.all[group])
}

// names returns the names of all groups.
func (g *groups) names() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.all))
}
