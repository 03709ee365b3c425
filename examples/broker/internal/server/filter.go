package server

import (
	"cmp"
	"fmt"
	"weak"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sql92"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/tags"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// The types of expressions.
const tagFilter, sqlFilter = "TAG", "SQL92"

// The answers to a pull whose filter cannot be applied. Clients repeat the pull after 3 seconds.
const (
	subscriptionInvalid  remoting.Code = 23
	subscriptionOutdated remoting.Code = 25
	filterInvalid        remoting.Code = 27
)

const noFilters = "this broker has no SQL filters unless its file says enablePropertyFilter=true"

// filter selects the messages of a pull.
type filter interface {
	Matches(record []byte) bool
	// Work returns the cost of all calls of Matches beyond reading the records, in bytes examined.
	Work() int
}

func isSQL(expressionType string) bool { return expressionType != "" && expressionType != tagFilter }

// compile returns the filter of a subscription, or nil if it selects all messages.
func (s subscription) compile() (filter, error) {
	if s.sql {
		f, err := sql92.Parse(s.expression)
		if err != nil {
			return nil, err
		}
		return f, nil
	}
	if f := tags.Parse(s.expression); len(f) > 0 {
		return f, nil
	}
	return nil, nil
}

// subscriptionOf returns a pull's valid subscription, or else the response that refuses the pull.
func (b *Broker) subscriptionOf(r request) (subscription, *remoting.Command) {
	group, topic, kind := r.Get("consumerGroup"), r.Get("topic"), r.Get("expressionType")
	s := subscription{expression: r.Get("subscription"), sql: isSQL(kind), version: r.Int("subVersion")}
	known := b.groups.subscriptions(group, topic, r.from)
	if err := tags.Check(s.expression); err != nil {
		return s, illegal(err)
	}
	switch {
	case r.Int("sysFlag")&pullSubscribes != 0:
		s.sql = s.sql || (known.own.sql && known.own.expression == s.expression) // the Go client says TAG
	case known.hasOwn && known.own.version >= s.version:
		return known.own, b.checkFilter(known.own, "", filterInvalid)
	case s.sql && !b.config.PropertyFilter: // refused below
	case s.sql && known.hasOwn:
		return s, remoting.Answer(subscriptionOutdated, "this consumer's SQL filter is newer than its last heartbeat")
	case s.sql, topic != retryPrefix+group && b.mayRelyOnFilter(kind, s.version, known):
		return s, remoting.Answer(remoting.SubscriptionNotMade,
			"this broker does not know this consumer's filter until its next heartbeat")
	}
	// If the pull has no expression by now, it gets all messages, and the client applies its tags.
	return s, b.checkFilter(s, kind, subscriptionInvalid)
}

// mayRelyOnFilter reports whether a pull that names no SQL filter could come from a consumer that
// does not filter messages itself. The Go client's push consumer says TAG, without a version, even
// if it has an SQL filter; before 2.1.2 it does not apply tags either.
func (b *Broker) mayRelyOnFilter(kind string, version int64, known knownSubscriptions) bool {
	return version == 0 && (known.anySQL || (kind == tagFilter && (b.config.PropertyFilter || known.anyFilter)))
}

// checkFilter returns nil if the broker can apply a subscription, and otherwise the answer. kind is
// its expressionType, if that is known.
func (b *Broker) checkFilter(s subscription, kind string, invalid remoting.Code) *remoting.Command {
	switch {
	case !s.sql:
		return nil
	case !b.config.PropertyFilter:
		return remoting.Answer(remoting.SystemError, noFilters)
	case isSQL(kind) && kind != sqlFilter:
		return remoting.Answer(invalid, fmt.Sprintf("expected the expressionType TAG or SQL92, found %.40q", kind))
	}
	if _, err := s.compile(); err != nil {
		return remoting.Answer(invalid, err.Error())
	}
	return nil
}

// knownSubscriptions is what the heartbeats of a group say about a topic.
type knownSubscriptions struct {
	// own is the newest subscription among the members on the pull's connection. A pull does not
	// name its client, and any other member's filter could skip messages that this one wants.
	own    subscription
	hasOwn bool
	// anyFilter is set if some member does not want all messages, anySQL if one has an SQL filter.
	anyFilter, anySQL bool
}

func (g *groups) subscriptions(group, topic string, conn *remoting.Conn) (known knownSubscriptions) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.all[group] {
		s, ok := m.subscriptions[topic]
		if !ok {
			continue
		}
		known.anySQL = known.anySQL || s.sql
		known.anyFilter = known.anyFilter || cmp.Or(s.expression, "*") != "*"
		if (m.conn == conn || m.otherConn.Value() == conn) && (!known.hasOwn || s.version > known.own.version) {
			known.own, known.hasOwn = s, true
		}
	}
	return known
}

// inheritConn records that m replaces the member before. After a failover, a client can reach the new
// master at both its own address and masterAddress, and sends heartbeats to both.
func (m *member) inheritConn(before *member) {
	m.otherConn = before.otherConn
	if before.conn != m.conn {
		m.otherConn = weak.Make(before.conn)
	}
}

// checkClient validates a subscription. Java consumers with an SQL filter ask before they start.
func (b *Broker) checkClient(r request) *remoting.Command {
	var body struct {
		Subscription struct {
			Kind       string `json:"expressionType"`
			Expression string `json:"subString"`
		} `json:"subscriptionData"`
	}
	if refused := r.decodeAtMost(maxHeartbeatBytes, &body); refused != nil {
		return refused
	}
	kind := body.Subscription.Kind
	s := subscription{expression: body.Subscription.Expression, sql: isSQL(kind)}
	return cmp.Or(b.checkFilter(s, kind, subscriptionInvalid), done())
}
