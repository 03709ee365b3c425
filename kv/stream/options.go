package stream

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	defaultBatch    = 1024
	defaultAttempts = 10
	defaultTTL      = 5 * time.Second
	maxTTL          = 24 * time.Hour
	// maxInstanceBytes limits Options.Instance.
	maxInstanceBytes = 256
)

// Options configure an instance of a consumer, that is, one call of [ConsumeWith] or
// [ConsumeBatches]. Zero values mean the defaults.
type Options struct {
	// MaxBatch is the maximum number of messages that one transaction handles. The default is
	// 1,024, and it can be set to at most 16,384. The consumer does not wait for a batch to
	// fill. A batch holds at most 2 MiB, unless it consists of a single larger message.
	MaxBatch int
	// StartAtEnd makes a new consumer start after the stream's last message. By default a new
	// consumer starts at the oldest message that the stream retains. To move an existing consumer,
	// use ResetConsumer.
	StartAtEnd bool
	// IgnoreDelays makes the consumer handle a message with a delay of [After] or [At] at once, as a consumer that
	// only records the jobs of workers should. By default the consumer fails at such a message.
	IgnoreDelays bool

	// OnFailure is called for a message whose handling has failed MaxAttempts times; cause is the
	// last error. OnFailure runs in a new transaction, which has none of the handler's writes. If
	// OnFailure returns nil, that transaction also moves the consumer past the message. See Skip
	// and DeadLetter. If OnFailure is not set, the consumer retries the message forever.
	OnFailure func(tx *txn.Tx, msg Message, cause error) error
	// MaxAttempts is how many times the handling of a message must fail before OnFailure is called.
	// Attempts that fail because of the store, for example during an outage, don't count. The default
	// is 10 attempts, which take about 20 seconds. Setting MaxAttempts requires OnFailure.
	//
	// After a crash, the consumer handles the messages of the interrupted batch one by one. Each further
	// crash counts as an attempt of the message being handled, and it takes at least two to give up.
	// Conflicts, clean stops and takeovers from a slow handler don't count.
	MaxAttempts int
	// OnGap is called if the consumer's next message no longer exists; see [GapError]. If OnGap
	// returns nil, the transaction tx also moves the consumer past the missing messages. If OnGap is
	// not set, the consumer does not advance until you call [ResetConsumer].
	OnGap func(tx *txn.Tx, gap *GapError) error

	// TTL controls failover between the consumer's instances, of which only one is active at a
	// time. An active instance that can't reach the store stays active for up to TTL. If the active
	// instance crashes, another instance takes over within about the TTL. The default is 5 s,
	// and the valid range is 1 s to 24 h.
	//
	// A waiting instance also takes over from one whose handler has run for three times the TTL, and
	// for twice as long as in any of its commits. The time doubles with each such takeover at a
	// message, so a slow handler does finish.
	TTL time.Duration
	// Instance is a name for this instance, of at most 256 bytes. ConsumerInfo.Active shows the
	// name while this instance is the one that handles messages. Default: the host name and the
	// process ID.
	Instance string
	// Logger logs failures and skipped messages. Default: slog.Default().
	Logger *slog.Logger
}

// validate reports every problem.
func (o Options) validate() error {
	var problems []error
	if o.MaxBatch < 0 || o.MaxBatch > kvlimit.MaxOps {
		problems = append(problems, invalid("MaxBatch", "expected 0 to %d, found %d", kvlimit.MaxOps, o.MaxBatch))
	}
	if o.MaxAttempts < 0 {
		problems = append(problems, invalid("MaxAttempts", "expected 0 or more, found %d", o.MaxAttempts))
	} else if o.MaxAttempts > 0 && o.OnFailure == nil {
		problems = append(problems, invalid("OnFailure", "expected a function, since MaxAttempts is set, found nil"))
	}
	if o.TTL != 0 && (o.TTL < kvlimit.MinLeaseTTL || o.TTL > maxTTL) {
		problems = append(problems, invalid("ttl", "expected %v to %v, found %v", kvlimit.MinLeaseTTL, maxTTL, o.TTL))
	}
	if n := len(o.Instance); n > maxInstanceBytes {
		problems = append(problems, invalid("Instance", "expected at most %d bytes, found %d", maxInstanceBytes, n))
	}
	return errors.Join(problems...)
}

func (o Options) withDefaults() Options {
	o.MaxBatch = cmp.Or(o.MaxBatch, defaultBatch)
	o.MaxAttempts = cmp.Or(o.MaxAttempts, defaultAttempts)
	o.TTL = cmp.Or(o.TTL, defaultTTL)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.Instance == "" {
		host, _ := os.Hostname() // The process ID alone will do.
		o.Instance = fmt.Sprint(host, ":", os.Getpid())
	}
	return o
}

func invalid(field, format string, args ...any) error {
	return &model.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)}
}
