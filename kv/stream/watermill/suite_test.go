package watermill_test

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/tests"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/stream/watermill"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // The suite mostly waits.
	os.Exit(m.Run())
}

func TestWatermillSuite(t *testing.T) {
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		runSuite(t, kvtest.New(t, 1).Store(0))
	})
	t.Run("remote", func(t *testing.T) {
		t.Parallel()
		runSuite(t, kvtest.NewWith(t, 1, kvtest.Options{Latency: time.Nanosecond}).Client())
	})
}

func runSuite(t *testing.T, db kv.DB) {
	// The suite rejects one message 300 times.
	opts := stream.WorkOptions{Logger: quiet, Backoff: func(int) time.Duration { return time.Millisecond }}
	opts.StopTimeout = time.Millisecond // It also closes subscribers whose messages it never acknowledges.
	inGroup := func(t *testing.T, group string) (message.Publisher, message.Subscriber) {
		sub := watermill.NewSubscriber(db, group, opts)
		t.Cleanup(func() { check(sub.Close()) }) // The suite leaves some open.
		return watermill.NewPublisher(db), sub
	}
	inOneGroup := func(t *testing.T) (message.Publisher, message.Subscriber) { return inGroup(t, "test") }
	features := tests.Features{ConsumerGroups: true, GuaranteedOrder: true, Persistent: true, ForceShort: !tier.Long}
	tests.TestPubSub(t, features, inOneGroup, inGroup)
}
