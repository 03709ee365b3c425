package server

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// startFiltering starts a broker with SQL filters, whose topic orders has the tags a, b and c.
func startFiltering(t *testing.T) (*cluster, *one) {
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d\nenablePropertyFilter=true", freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	o.must(remoting.CreateTopic, "", "topic", "orders")
	o.sendTagged("orders", "a", "b", "c")
	return c, o
}

// subscribeSQL sends the heartbeat of a member of group g with an SQL filter for orders.
func (o *one) subscribeSQL(client, expression string, version int) {
	o.must(remoting.Heartbeat, fmt.Sprintf(`{"clientID":%q,"consumerDataSet":[{"groupName":"g","subscriptionDataSet":[
		{"topic":"orders","expressionType":"SQL92","subString":%q,"subVersion":%d}]}]}`, client, expression, version))
}

func TestAPullWaitsForItsOwnSQLFilter(t *testing.T) {
	t.Parallel()
	c, o := startFiltering(t)
	o.sendTagged("%RETRY%g", "a")
	java := func(version int) []any { return []any{"expressionType", "SQL92", "subVersion", version} }
	golang := []any{"expressionType", "TAG", "subVersion", 0}
	const unknown, outdated = "24  []", "25  []"

	require.Equal(t, unknown, o.pullTagged("orders", java(7)...))
	require.Equal(t, unknown, o.pullTagged("orders", golang...))
	require.Equal(t, `0 1 ["a"]`, o.pullTagged("%RETRY%g", golang...))
	require.Equal(t, `0 3 ["a" "b" "c"]`, o.pullTagged("orders", "expressionType", "TAG", "subVersion", 7))

	o.subscribeSQL("c", "TAGS = 'b'", 7)
	require.Equal(t, `0 3 ["b"]`, o.pullTagged("orders", java(7)...))
	require.Equal(t, `0 3 ["b"]`, o.pullTagged("orders", golang...))
	require.Equal(t, `0 3 ["b"]`,
		o.pullTagged("orders", append(golang, "sysFlag", pullSubscribes, "subscription", "TAGS = 'b'")...))
	require.Equal(t, `20 3 []`, o.pullTagged("orders", append(java(7), "queueOffset", 2)...))
	require.Equal(t, outdated, o.pullTagged("orders", java(8)...))
	require.Equal(t, `0 1 ["a"]`, o.pullTagged("%RETRY%g", golang...))

	other := &one{t, o.broker, c.client()}
	require.Equal(t, unknown, other.pullTagged("orders", java(7)...), "it could be a new member")
	require.Equal(t, unknown, other.pullTagged("orders"))
	other.subscribeSQL("c", "TAGS <> 'b'", 8)
	other.subscribeSQL("c", "TAGS <> 'b'", 8)
	require.Equal(t, `0 3 ["a" "c"]`, other.pullTagged("orders", java(8)...))
	require.Equal(t, `0 3 ["a" "c"]`, o.pullTagged("orders", java(8)...), "the client has two connections")

	c.stop(0, 1)
	c.start(0, 1)
	o = &one{t, c.brokers[c.master()], c.client()}
	require.Equal(t, unknown, o.pullTagged("orders", java(8)...))
	require.Equal(t, unknown, o.pullTagged("orders", golang...))
	o.subscribeSQL("c", "TAGS <> 'b'", 8)
	require.Equal(t, `0 3 ["a" "c"]`, o.pullTagged("orders", java(8)...))
}

func TestInvalidSQLFiltersAreRefused(t *testing.T) {
	t.Parallel()
	_, o := startFiltering(t)
	check := func(kind, expression string) string {
		return fmt.Sprintf(`{"subscriptionData":{"expressionType":%q,"subString":%q}}`, kind, expression)
	}
	o.must(remoting.CheckClientConfig, check("SQL92", "a > 1"))
	o.must(remoting.CheckClientConfig, check("TAG", "a || b"))
	o.refused(subscriptionInvalid, "at character 4", remoting.CheckClientConfig, check("SQL92", "a >"))
	o.refused(subscriptionInvalid, `found "XPATH"`, remoting.CheckClientConfig, check("XPATH", "a"))
	pull := []any{"consumerGroup", "g", "topic", "orders", "expressionType", "SQL92"}
	o.refused(subscriptionInvalid, "at character 1", remoting.PullMessage, "", append(pull, "sysFlag", pullSubscribes)...)
	o.subscribeSQL("c", "a >", 1)
	o.refused(filterInvalid, "at character 4", remoting.PullMessage, "", pull...)
}

func TestAnExpensiveFilterScansFewMessagesPerPull(t *testing.T) {
	t.Parallel()
	_, o := startFiltering(t)
	long := strings.Repeat("x", filterWork/500/3+1)
	o.sendTagged("orders", long, long, long, "y")
	o.subscribeSQL("c", strings.Repeat("TAGS CONTAINS 'y' OR ", 500)+"FALSE", 1)
	require.Equal(t, `20 6 []`, o.pullTagged("orders", "queueOffset", 3))
	require.Equal(t, `0 7 ["y"]`, o.pullTagged("orders", "queueOffset", 6))
}

// waitedFor is a context that reports when something starts to wait for it.
type waitedFor struct {
	context.Context
	waiting func()
}

func (c waitedFor) Done() <-chan struct{} {
	c.waiting()
	return c.Context.Done()
}

func TestAHeldPullUsesTheNewestFilter(t *testing.T) {
	t.Parallel()
	_, o := startFiltering(t)
	o.subscribeSQL("c", "TAGS = 'old'", 1)
	o.broker.groups.mu.Lock()
	r := request{Command: &remoting.Command{}, from: o.broker.groups.all["g"]["c"].conn, ctx: t.Context()}
	o.broker.groups.mu.Unlock()
	r.Set("consumerGroup", "g").Set("topic", "orders").Set("queueOffset", 3)
	old, refused := o.broker.subscriptionOf(r)
	require.Nil(t, refused)

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	held := waitedFor{ctx, sync.OnceFunc(func() {
		o.subscribeSQL("c", "TAGS = 'new'", 2)
		o.sendTagged("orders", "new")
	})}
	answer := o.broker.pullUntil(held, r, topics.Queue{Topic: "orders"}, old)
	r.from.Release(r.Command)
	require.Equal(t, remoting.Success, answer.Code, answer.Remark)
}
