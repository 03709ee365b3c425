package clients

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/stretchr/testify/require"
)

var (
	sqlSeed        = flag.Int64("sql.seed", 1, "the seed of the generated SQL filters")
	sqlExpressions = flag.Int("sql.expressions", 2000, "how many SQL filters to generate")
	sqlFailover    = flag.Bool("sql.failover", false, "kill the master under the Go consumer too, which takes 40 s")
)

const (
	enableSQL = "enablePropertyFilter=true"
	// everyThird selects the messages of sendNumbered whose number is a multiple of 3.
	everyThird = "TAGS = 'numbered' AND remainder < 1"
)

// TestSQLFiltersAgreeWithRocketMQ applies generated expressions to generated messages, in the
// broker and with RocketMQ's own evaluator.
func TestSQLFiltersAgreeWithRocketMQ(t *testing.T) {
	c := startSingle(t, enableSQL)
	output := c.startJVM().call("Filters.compare", c.master().address, fmt.Sprint(*sqlSeed), fmt.Sprint(*sqlExpressions))
	t.Logf("seed %d, %d expressions: %s", *sqlSeed, *sqlExpressions, output)
	var invalid, selective int
	_, err := fmt.Sscanf(output, "%d invalid, %d selective", &invalid, &selective)
	require.NoError(t, err)
	require.Greater(t, invalid, *sqlExpressions/10)
	require.Greater(t, selective, *sqlExpressions/4, "expressions that select some messages, but not all")
}

// sendNumbered sends the numbers in [from, to) to the topic numbers.
func sendNumbered(t *testing.T, p rocketmq.Producer, from, to int) {
	for n := from; n < to; n++ {
		m := primitive.NewMessage("numbers", fmt.Append(nil, n)).WithTag("numbered")
		m.WithProperty("remainder", strconv.Itoa(n%3))
		require.Eventually(t, func() bool {
			_, err := p.SendSync(t.Context(), m)
			return err == nil
		}, waitTime, 10*time.Millisecond)
	}
}

// awaitEveryThird waits until a consumer has the multiples of 3 below a number, and nothing else.
func awaitEveryThird(t *testing.T, below int, bodies func() []string) {
	t.Helper()
	var want, got []string
	for n := 0; n < below; n += 3 {
		want = append(want, strconv.Itoa(n))
	}
	pace := time.Tick(50 * time.Millisecond)
	for deadline := time.Now().Add(waitTime); len(got) < len(want) && time.Now().Before(deadline); <-pace {
		got = slices.Compact(slices.Sorted(slices.Values(bodies())))
	}
	require.ElementsMatch(t, want, got)
}

// filterThroughFailover kills the master under a consumer of everyThird, with 30 messages sent.
func (c *cluster) filterThroughFailover(p rocketmq.Producer, bodies func() []string) {
	sendNumbered(c.t, p, 30, 60)
	c.master().stop(syscall.SIGKILL)
	killed := time.Now()
	sendNumbered(c.t, p, 60, 90)
	awaitEveryThird(c.t, 90, bodies)
	c.t.Logf("the consumer had caught up %v after the kill", time.Since(killed).Round(100*time.Millisecond))
}

func TestJavaSQLFilterSurvivesAFailover(t *testing.T) {
	c := startClusterWith(t, []string{enableSQL}, "n0.conf", "n1.conf", "n2.conf")
	p, j := c.producer(t), c.startJVM()
	sendNumbered(t, p, 0, 30)
	_, refusal := j.tryCall("Filters.consume", "mistaken", "numbers", "remainder != 0")
	require.Contains(t, refusal, "invalid SQL filter at character 11")

	j.call("Filters.consume", "thirds", "numbers", everyThird)
	bodies := func() []string { return strings.Fields(j.call("Filters.received")) }
	awaitEveryThird(t, 30, bodies)
	c.filterThroughFailover(p, bodies)
}

func TestGoSQLFilter(t *testing.T) {
	c := startClusterWith(t, []string{enableSQL}, "n0.conf", "n1.conf", "n2.conf")
	p := c.producer(t)
	sendNumbered(t, p, 0, 30)
	push, err := rocketmq.NewPushConsumer(consumer.WithGroupName("thirds"), consumer.WithNsResolver(c.resolver()),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithInstance(t.Name()+"thirds"))
	require.NoError(t, err)
	var r received
	require.NoError(t, push.Subscribe("numbers", consumer.MessageSelector{Type: consumer.SQL92, Expression: everyThird},
		func(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			return r.succeed(ctx, messages...), nil
		}))
	c.awaitRoute(t, "numbers")
	require.NoError(t, push.Start())
	t.Cleanup(func() { _ = push.Shutdown() })
	awaitEveryThird(t, 30, r.all)
	if *sqlFailover {
		c.filterThroughFailover(p, r.all)
	}
}
